package wire

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Unsupported changes are refused in every version, with an explanation if the version has a message
// field.
func TestChangesAreRefusedWithAReason(t *testing.T) {
	other := "other"
	topics := kmsg.NewPtrCreateTopicsRequest()
	topics.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: other}, {Topic: clientCodec().Topic}}
	deleted := kmsg.NewPtrDeleteTopicsRequest()
	deleted.TopicNames, deleted.Topics = []string{other}, []kmsg.DeleteTopicsRequestTopic{{Topic: &other}}
	partitions := kmsg.NewPtrCreatePartitionsRequest()
	partitions.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: other, Count: 2}}
	altered := kmsg.NewPtrAlterConfigsRequest()
	altered.Resources = []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: other}}
	byKey := kmsg.NewPtrIncrementalAlterConfigsRequest()
	byKey.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: other}}
	acls := kmsg.NewPtrDescribeACLsRequest()
	created := kmsg.NewPtrCreateACLsRequest()
	created.Creations = make([]kmsg.CreateACLsRequestCreation, 1)
	removed := kmsg.NewPtrDeleteACLsRequest()
	removed.Filters = make([]kmsg.DeleteACLsRequestFilter, 1)
	features := kmsg.NewPtrUpdateFeaturesRequest()
	features.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: kraftVersion, MaxVersionLevel: 1}}
	for _, test := range []struct {
		request   kmsg.Request
		sentences int16 // the first version with a message field
		told      func(kmsg.Response) (int16, *string)
	}{
		{topics, 1, func(r kmsg.Response) (int16, *string) {
			if again := r.(*kmsg.CreateTopicsResponse).Topics[1]; again.ErrorCode != int16(topicAlreadyExists) {
				t.Errorf("our own topic again: %+v", again)
			}
			return r.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, r.(*kmsg.CreateTopicsResponse).Topics[0].ErrorMessage
		}},
		{deleted, 5, func(r kmsg.Response) (int16, *string) {
			return r.(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, r.(*kmsg.DeleteTopicsResponse).Topics[0].ErrorMessage
		}},
		{partitions, 0, func(r kmsg.Response) (int16, *string) {
			return r.(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode, r.(*kmsg.CreatePartitionsResponse).Topics[0].ErrorMessage
		}},
		{altered, 0, func(r kmsg.Response) (int16, *string) {
			return r.(*kmsg.AlterConfigsResponse).Resources[0].ErrorCode, r.(*kmsg.AlterConfigsResponse).Resources[0].ErrorMessage
		}},
		{byKey, 0, func(r kmsg.Response) (int16, *string) {
			return r.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode, r.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorMessage
		}},
		{acls, 0, func(r kmsg.Response) (int16, *string) {
			return r.(*kmsg.DescribeACLsResponse).ErrorCode, r.(*kmsg.DescribeACLsResponse).ErrorMessage
		}},
		{created, 0, func(r kmsg.Response) (int16, *string) {
			return r.(*kmsg.CreateACLsResponse).Results[0].ErrorCode, r.(*kmsg.CreateACLsResponse).Results[0].ErrorMessage
		}},
		{removed, 0, func(r kmsg.Response) (int16, *string) {
			return r.(*kmsg.DeleteACLsResponse).Results[0].ErrorCode, r.(*kmsg.DeleteACLsResponse).Results[0].ErrorMessage
		}},
		{features, 0, func(r kmsg.Response) (int16, *string) {
			return r.(*kmsg.UpdateFeaturesResponse).ErrorCode, r.(*kmsg.UpdateFeaturesResponse).ErrorMessage
		}},
		{kmsg.NewPtrAddRaftVoterRequest(), 0, func(r kmsg.Response) (int16, *string) {
			return r.(*kmsg.AddRaftVoterResponse).ErrorCode, r.(*kmsg.AddRaftVoterResponse).ErrorMessage
		}},
		{kmsg.NewPtrRemoveRaftVoterRequest(), 0, func(r kmsg.Response) (int16, *string) {
			return r.(*kmsg.RemoveRaftVoterResponse).ErrorCode, r.(*kmsg.RemoveRaftVoterResponse).ErrorMessage
		}},
	} {
		t.Run(KeyName(test.request.Key()), func(t *testing.T) {
			versions(t, Clients, test.request.Key(), func(t *testing.T, version int16) {
				_, resp := answer(t, clientCodec(), test.request, version, nil, Extra{})
				code, why := test.told(resp)
				if code == 0 || version >= test.sentences && (why == nil || !strings.Contains(*why, ":")) {
					t.Errorf("answered with %d and %v, want an error and what to do instead", code, why)
				}
			})
		})
	}
}

func TestDescribeConfigs(t *testing.T) {
	settings := func(name string) []Setting {
		return []Setting{{Name: name, Value: "1"}, {Name: "other", Value: "2", Default: true, Doc: "why"}}
	}
	versions(t, Clients, DescribeConfigs, func(t *testing.T, version int16) {
		c := clientCodec()
		req := kmsg.NewPtrDescribeConfigsRequest()
		resource := func(kind kmsg.ConfigResourceType, name string, keys ...string) {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name, ConfigNames: keys})
		}
		resource(kmsg.ConfigResourceTypeTopic, c.Topic, []string{}...) // an empty list asks for all keys, like a null one
		resource(kmsg.ConfigResourceTypeTopic, "foreign")
		resource(kmsg.ConfigResourceTypeBroker, "3", "other")
		resource(kmsg.ConfigResourceTypeBroker, "4")
		resource(kmsg.ConfigResourceTypeBroker, "")
		resource(kmsg.ConfigResourceTypeBrokerLogger, "3")
		_, resp := answer(t, c, req, version, &DescribeConfigsResponse{Topic: settings("of topic"), Member: settings("of member"), ID: 3}, Extra{})
		got := resp.(*kmsg.DescribeConfigsResponse).Resources
		for i, want := range []struct {
			code  raft.ErrorCode
			first string
			n     int
		}{{0, "of topic", 2}, {raft.UnknownTopicOrPartition, "", 0}, {0, "other", 1}, {raft.InvalidRequest, "", 0}, {0, "", 0}, {0, "", 0}} {
			r := got[i]
			if r.ErrorCode != int16(want.code) || len(r.Configs) != want.n || want.n > 0 && r.Configs[0].Name != want.first {
				t.Errorf("resource %d: %+v, want %+v", i, r, want)
			}
		}
		if c := got[2].Configs[0]; *c.Value != "2" || !c.ReadOnly || c.Source != kmsg.ConfigSourceDefaultConfig {
			t.Errorf("a default: %+v", c)
		}
	})
}

// A small request that repeats the same item does not get a large response.
func TestWhatIsAskedAgainIsAnsweredOnce(t *testing.T) {
	const often = 5000
	c := clientCodec()
	names := slices.Repeat([]string{"a", "b"}, often)
	classic, newer := kmsg.NewPtrDescribeGroupsRequest(), kmsg.NewPtrConsumerGroupDescribeRequest()
	classic.Groups, newer.Groups = names, names
	configs := kmsg.NewPtrDescribeConfigsRequest()
	own := kmsg.NewDescribeConfigsRequestResource()
	own.ResourceType, own.ResourceName = kmsg.ConfigResourceTypeBroker, "1"
	configs.Resources = slices.Repeat([]kmsg.DescribeConfigsRequestResource{own}, often)
	offsets := kmsg.NewPtrOffsetFetchRequest()
	group1 := kmsg.NewOffsetFetchRequestGroup()
	group1.Group = "a"
	group1.Topics = slices.Repeat([]kmsg.OffsetFetchRequestGroupTopic{{Topic: c.Topic, Partitions: make([]int32, 10)}}, 100)
	offsets.Groups = slices.Repeat([]kmsg.OffsetFetchRequestGroup{group1}, 2)
	position := group.Position{Metadata: strings.Repeat("x", 4096)}
	described := group.Described{Groups: []group.Info{{Group: "a"}, {Group: "b"}}}
	for _, test := range []struct {
		request  kmsg.Request
		version  int16
		response any
	}{
		{classic, 5, described},
		{newer, 0, described},
		{configs, 4, &DescribeConfigsResponse{ID: 1, Member: slices.Repeat([]Setting{{Name: "name", Value: "value"}}, 50)}},
		{offsets, 8, group.Fetched{Groups: slices.Repeat([]group.FetchedGroup{{Position: position}}, 2)}},
	} {
		r, err := c.Decode(frameOf(test.request, test.version))
		if err != nil {
			t.Errorf("%T: %v", test.request, err)
			continue
		}
		if d, ok := r.Body.(group.Describe); ok && !slices.Equal(d.Groups, []string{"a", "b"}) {
			t.Errorf("%v: %d groups are described, want a and b", r.Header, len(d.Groups))
		}
		if n := c.Encode(r, test.response, Extra{}).Len(); n > 8<<10 {
			t.Errorf("%v: an answer of %d bytes", r.Header, n)
		}
	}
}
