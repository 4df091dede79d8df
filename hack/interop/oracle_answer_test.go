//go:build interop

package interop

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// answer is a response as paths and values, such as Topics[topic].Partitions[0].ErrorCode=3. Values that two servers cannot have in
// common are replaced: an offset by the number of records before it, an epoch by its rank, and an ID or size by "set".
type answer map[string]string

func (a answer) get(field string) string { return cmp.Or(a[field], "none") }

// identifying are the fields by which an element of a list is named, because the order of lists has no meaning.
var identifying = []string{"Topic", "TopicID", "Partition", "Group", "Key", "Name", "ResourceName", "NodeID", "ReplicaID", "ApiKey", "MemberID"}

// flatten adds a value of a response to the answer. field is the name of the struct field that holds it.
func (p *pair) flatten(a answer, api kmsg.Key, path, field string, v reflect.Value) {
	switch {
	case field == "Version", field == "UnknownTags", v.Kind() == reflect.Pointer && v.IsNil():
	case v.Kind() == reflect.Pointer:
		p.flatten(a, api, path, field, v.Elem())
	case field == "RecordBatches":
		a.addBatches(path, v.Bytes())
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			name := v.Type().Field(i).Name
			p.flatten(a, api, strings.TrimPrefix(path+"."+name, "."), name, v.Field(i))
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for _, element := range v.Seq2() {
			if name := p.nameOf(api, element); name != offsetsTopic {
				p.flatten(a, api, path+"["+name+"]", "", element)
			}
		}
	default:
		a[path] = p.normalize(api, field, v)
	}
}

func (p *pair) nameOf(api kmsg.Key, element reflect.Value) string {
	for _, field := range identifying {
		if v := reflect.Indirect(element.FieldByName(field)); v.IsValid() && (v.CanInt() || !v.IsZero()) {
			return p.normalize(api, field, v)
		}
	}
	return ""
}

func (a answer) addBatches(path string, raw []byte) {
	var keys []string
	for b, err := range record.All(raw) {
		if err != nil {
			a[path+".Error"] = err.Error()
			return
		}
		switch {
		case b.IsControl():
			a[path+".Control"] = "some"
		case b.Count == 0:
			a[path+".Empty"] = "some"
		default:
			keys = append(keys, keysOf(b, 0)...)
		}
	}
	if len(raw) > 64<<10 { // each server chooses where a large response ends
		keys = keys[:1]
	}
	a[path+".Keys"] = strings.Join(keys, " ")
}

// keysOf returns the keys from an offset on. That of a tombstone ends with an exclamation mark.
func keysOf(b record.Batch, from int64) (keys []string) {
	for r, err := range b.Records() {
		switch {
		case err != nil:
			return append(keys, err.Error())
		case b.IsControl() || r.Offset < from:
		case r.Value == nil:
			keys = append(keys, string(r.Key)+"!")
		default:
			keys = append(keys, string(r.Key))
		}
	}
	return keys
}

func (p *pair) normalize(api kmsg.Key, field string, v reflect.Value) string {
	is := func(fields ...string) bool { return slices.Contains(fields, field) }
	text := fmt.Sprint(v.Interface())
	switch {
	case is("SubscribedTopics"):
		return strings.ReplaceAll(text, p.topic, "topic")
	case is("ISR", "Replicas"):
		return fmt.Sprint(slices.Sorted(slices.Values(v.Interface().([]int32))))
	case v.CanInt() && v.Int() < 0:
		return text
	case is("BaseOffset", "HighWatermark", "LastStableOffset", "LogStartOffset", "EndOffset") && api != kmsg.DescribeQuorum,
		is("Offset") && api == kmsg.ListOffsets:
		before, _ := slices.BinarySearch(p.offsets, v.Int())
		return fmt.Sprint(before)
	case is("LeaderEpoch") && api != kmsg.DescribeQuorum:
		rank, found := slices.BinarySearch(p.epochs, int32(v.Int()))
		if !found {
			return fmt.Sprint("before epoch ", rank+1)
		}
		return fmt.Sprint("epoch ", rank+1)
	case v.IsZero():
		return text
	case is("Host"):
		return map[string]string{p.leader.address: "leader", p.follower.address: "follower"}[text]
	case text == p.topic && api != kmsg.DescribeQuorum, is("TopicID") && v.Interface() == p.topicID:
		return "topic"
	case is("TopicID"):
		return "other"
	case is("MemberID", "LeaderID") && v.Kind() == reflect.String && v.Len() > len("one"): // the server has chosen it
		return "set"
	case is("ErrorMessage", "ClusterID", "ReplicaDirectoryID", "Dir", "Size", "TotalBytes", "UsableBytes", "ProducerID", "SessionID", "ClientHost",
		"Generation", "MemberEpoch", "Epoch", "AssignmentEpoch", "FinalizedFeaturesEpoch", "ProtocolMetadata",
		"LeaderEpoch", "HighWatermark", "LogEndOffset", "LastFetchTimestamp", "LastCaughtUpTimestamp"):
		return "set"
	}
	return text
}
