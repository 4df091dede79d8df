package resources

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/controllers/internal/printable"
	"github.com/kraft-operator/kraft-operator/quorum/config"
)

// This file says how two revisions differ. It names no value but the images, because a Pod template may hold credentials,
// and events are widely readable.

// The limits keep the text readable, whatever a template holds.
const (
	changesListedMax = 6
	changeBytesMax   = 100
	imageBytesMax    = 200
)

// Changes describes what revision "to" changes in revision "from", as the object of a sentence: "the image from A to B; the
// configuration of K; the Pod template at P". It returns "" if their contents do not differ.
func Changes(from, to *Stored) string {
	var parts []string
	if from.Image != to.Image {
		parts = append(parts, fmt.Sprintf("the image from %s to %s", printable.Cut(from.Image, imageBytesMax), printable.Cut(to.Image, imageBytesMax)))
	}
	voterKeys := changedKeys(from.Properties, to.Properties)
	observerKeys := changedKeys(from.observerProperties(), to.observerProperties())
	voterPaths := changedPaths("", templateValues(from.Voter, from.Image), templateValues(to.Voter, to.Image))
	observerPaths := changedPaths("", templateValues(from.Observer, from.Image), templateValues(to.Observer, to.Image))
	for _, group := range []struct {
		what         string
		names, named []string
	}{
		{what: "the configuration of", names: voterKeys},
		{what: "the observers' configuration of", names: observerKeys, named: voterKeys},
		{what: "the Pod template at", names: voterPaths},
		{what: "the observers' Pod template at", names: observerPaths, named: voterPaths},
	} {
		names := slices.DeleteFunc(slices.Clone(group.names), func(name string) bool { return slices.Contains(group.named, name) })
		if len(names) > 0 {
			parts = append(parts, group.what+" "+shortList(names))
		}
	}
	return strings.Join(parts, "; ")
}

func (s *Stored) observerProperties() string {
	if s.ObserverProperties != "" {
		return s.ObserverProperties
	}
	return s.Properties
}

// changedKeys returns the keys that differ between two configuration files, sorted.
func changedKeys(from, to string) []string {
	// The operator has rendered both. A file that cannot be parsed counts as empty.
	a, _ := config.ReadProperties([]byte(from))
	b, _ := config.ReadProperties([]byte(to))
	return slices.DeleteFunc(keysOfBoth(a, b), func(key string) bool { return a[key] == b[key] || key == revisionSetting })
}

// templateValues returns a template as JSON values, without the members' image, which Changes reports by itself,
// and without the volume of the configuration, whose source is named after the revision.
func templateValues(template corev1.PodTemplateSpec, image string) any {
	t := template.DeepCopy()
	for i := range t.Spec.Containers {
		if c := &t.Spec.Containers[i]; c.Name == ContainerName && c.Image == image {
			c.Image = ""
		}
	}
	t.Spec.Volumes = slices.DeleteFunc(t.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == "config" })
	var value any
	if err := json.Unmarshal([]byte(encode(t)), &value); err != nil {
		panic(err)
	}
	return value
}

// changedPaths returns the paths below "path" at which two JSON values differ. It follows the elements of a list only if
// they have unique names, and names an added or removed element as a whole.
func changedPaths(path string, from, to any) []string {
	if reflect.DeepEqual(from, to) {
		return nil
	}
	var paths []string
	fromFields, fromIsObject := from.(map[string]any)
	toFields, toIsObject := to.(map[string]any)
	if fromIsObject || toIsObject {
		for _, key := range keysOfBoth(fromFields, toFields) {
			paths = append(paths, changedPaths(strings.TrimPrefix(path+"."+key, "."), fromFields[key], toFields[key])...)
		}
	} else if a, b := byName(from), byName(to); a != nil && b != nil {
		for _, name := range keysOfBoth(a, b) {
			element := fmt.Sprintf("%s[%s]", path, name)
			if a[name] == nil || b[name] == nil {
				paths = append(paths, element)
			} else {
				paths = append(paths, changedPaths(element, a[name], b[name])...)
			}
		}
	}
	if len(paths) == 0 { // a plain value, a list without names, or another order
		return []string{path}
	}
	return paths
}

// byName indexes a JSON list whose elements have unique names. An absent list is empty. It returns nil for any other value.
func byName(value any) map[string]any {
	list, isList := value.([]any)
	if !isList && value != nil {
		return nil
	}
	elements := map[string]any{}
	for _, element := range list {
		fields, _ := element.(map[string]any)
		name, _ := fields["name"].(string)
		if name == "" || elements[name] != nil {
			return nil
		}
		elements[name] = element
	}
	return elements
}

func keysOfBoth[V any](a, b map[string]V) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

func shortList(names []string) string {
	var listed []string
	for _, name := range names[:min(len(names), changesListedMax)] {
		listed = append(listed, printable.Cut(name, changeBytesMax))
	}
	if more := len(names) - len(listed); more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(listed, ", "), more)
	}
	return strings.Join(listed, ", ")
}
