package kube

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/jsoncheck"
	"github.com/kraft-operator/kraft-operator/controllers/internal/printable"
)

// client-go decodes a list or a watch as a whole, so one value that Go cannot decode would hide all quorums. The API
// server can hold such values from the time of an older CRD. This file removes them from its responses, object by
// object. See ADR 49.

// annotationUndecodable exists only in memory. It names the values that were removed from an object's spec.
const annotationUndecodable = "kraft-operator.io/undecodable"

// undecodableBytesMax limits that annotation, which ends up in a condition and an event.
const undecodableBytesMax = 1024

// DecodeEachObject returns a copy of config whose clients can read every MetadataQuorum and QuorumRecovery. An object
// lacks the values that cannot be decoded, so check SpecError before you act on a spec, and never write one back.
func DecodeEachObject(config *rest.Config) *rest.Config {
	config = rest.CopyConfig(config)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return decodingTransport{next} })
	return config
}

// SpecError returns an error if a part of the quorum's spec could not be decoded.
func SpecError(mq *v1alpha1.MetadataQuorum) error {
	if problems := mq.Annotations[annotationUndecodable]; problems != "" {
		return fmt.Errorf("%s. The members keep running. Until you correct the spec, the operator recreates no Pod, "+
			"renews no certificate, applies no change and does not observe the members", problems)
	}
	return nil
}

// AsksToRetain reports whether a spec that cannot be decoded certainly has storage.whenDeleted: Retain. A value that
// cannot be decoded is missing from the spec, so the default counts only if the problem is known to be elsewhere.
func AsksToRetain(mq *v1alpha1.MetadataQuorum, problem error) bool {
	if storage := mq.Spec.Storage; storage != nil && storage.WhenDeleted != nil {
		return *storage.WhenDeleted == v1alpha1.Retain
	}
	for _, path := range []string{"spec", "spec.storage", "spec.storage.whenDeleted"} {
		if strings.HasPrefix(problem.Error(), path+" is ") || strings.Contains(problem.Error(), "; "+path+" is ") {
			return false
		}
	}
	mayBeCut := len(problem.Error()) >= undecodableBytesMax
	return !mayBeCut
}

type decodingTransport struct{ next http.RoundTripper }

// WrappedRoundTripper lets client-go reach the connections below.
func (t decodingTransport) WrappedRoundTripper() http.RoundTripper { return t.next }

func (t decodingTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	path := request.URL.Path // a proxy may add a prefix
	ours := strings.Contains(path, "/apis/"+v1alpha1.GroupVersion.String()+"/")
	if err != nil || !ours || !strings.HasPrefix(response.Header.Get("Content-Type"), "application/json") {
		return response, err
	}
	response.ContentLength = -1
	if request.URL.Query().Get("watch") == "true" {
		response.Body = &decodableEvents{Closer: response.Body, events: json.NewDecoder(response.Body)}
		return response, nil
	}
	defer response.Body.Close()
	document, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode < http.StatusMultipleChoices {
		document, err = decodable(document)
	}
	if err != nil {
		return nil, fmt.Errorf("read the API server's response: %w", err)
	}
	response.Body = io.NopCloser(bytes.NewReader(document))
	return response, nil
}

// decodableEvents is the body of a watch, in which each object has passed through decodable.
type decodableEvents struct {
	io.Closer
	events *json.Decoder
	unread []byte
}

func (b *decodableEvents) Read(p []byte) (int, error) {
	if len(b.unread) == 0 {
		var event json.RawMessage
		err := b.events.Decode(&event)
		if err != nil {
			return 0, err
		}
		if b.unread, err = editField(event, "object", decodable); err != nil {
			return 0, fmt.Errorf("check a watch event: %w", err)
		}
	}
	n := copy(p, b.unread)
	b.unread = b.unread[n:]
	return n, nil
}

// decodable returns an object, or a list of objects, without the values that cannot be decoded. Other documents, such as
// the error that ends a watch, are returned as they are.
func decodable(document []byte) ([]byte, error) {
	var meta metav1.TypeMeta
	if err := json.Unmarshal(document, &meta); err != nil {
		return nil, err
	}
	switch meta.Kind {
	case "MetadataQuorum":
		return decodableAs[v1alpha1.MetadataQuorum](document)
	case "QuorumRecovery":
		return decodableAs[v1alpha1.QuorumRecovery](document)
	case "MetadataQuorumList":
		return editField(document, "items", decodableItems[v1alpha1.MetadataQuorum])
	case "QuorumRecoveryList":
		return editField(document, "items", decodableItems[v1alpha1.QuorumRecovery])
	}
	return document, nil
}

func decodableItems[T any](list []byte) ([]byte, error) {
	var items []json.RawMessage
	err := json.Unmarshal(list, &items)
	changed := false
	for i := 0; i < len(items) && err == nil; i++ {
		before := items[i]
		items[i], err = decodableAs[T](before)
		changed = changed || !bytes.Equal(before, items[i])
	}
	if err != nil || !changed {
		return list, err
	}
	return json.Marshal(items)
}

// decodableAs removes the values that a T cannot decode, and names those of the spec in annotationUndecodable. The others
// need no mark, because the operator overwrites the status.
func decodableAs[T any](object []byte) ([]byte, error) {
	problems, err := jsoncheck.Check[T](object)
	marked := bytes.Contains(object, []byte(annotationUndecodable)) // by a user, who may have copied it from a report
	if err != nil || (len(problems) == 0 && !marked) {
		return object, err
	}
	var blanked []byte
	var ofSpec []string
	end := 0
	for _, p := range problems {
		blank := "null"
		if p.Type == reflect.TypeFor[metav1.Time]() { // a condition must have its time, or the status cannot be written
			blank = `"1970-01-01T00:00:00Z"`
		}
		blanked = append(blanked, object[end:p.Start]...)
		blanked = append(blanked, blank...)
		end = p.End
		if strings.HasPrefix(p.Path, "spec") {
			ofSpec = append(ofSpec, p.String())
		}
	}
	return editField(slices.Concat(blanked, object[end:]), "metadata", func(metadata []byte) ([]byte, error) {
		var meta metav1.ObjectMeta
		if err := json.Unmarshal(metadata, &meta); err != nil {
			return nil, err
		}
		delete(meta.Annotations, annotationUndecodable)
		if len(ofSpec) > 0 {
			metav1.SetMetaDataAnnotation(&meta, annotationUndecodable, printable.Cut(strings.Join(ofSpec, "; "), undecodableBytesMax))
		}
		return json.Marshal(&meta)
	})
}

// editField passes one field of a JSON object through edit, if the object has it.
func editField(object []byte, name string, edit func([]byte) ([]byte, error)) ([]byte, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(object, &fields); err != nil || fields[name] == nil {
		return object, err
	}
	edited, err := edit(fields[name])
	if err != nil || bytes.Equal(edited, fields[name]) {
		return object, err
	}
	fields[name] = edited
	return json.Marshal(fields)
}
