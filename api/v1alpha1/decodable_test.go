package v1alpha1_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// parsedFields returns a function for each field of the spec that has this type. It builds a manifest with a value, given as JSON.
func parsedFields(want reflect.Type) map[string]func(value string) string {
	required := map[string]string{"backup": `"url": "s3://a", `, "restore": `"from": {"url": "s3://a"}, `}
	found := map[string]func(string) string{}
	var visit func(t reflect.Type, path, before, after string)
	visit = func(t reflect.Type, path, before, after string) {
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		if t == want {
			found[path] = func(value string) string {
				return `{"metadata": {"name": "q"}, "spec": ` + before + value + after + "}"
			}
		}
		if t.Kind() != reflect.Struct || t.PkgPath() != reflect.TypeFor[v1alpha1.MetadataQuorum]().PkgPath() {
			return
		}
		for field := range t.Fields() {
			if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" {
				visit(field.Type, path+"."+name, fmt.Sprintf("%s{%s%q: ", before, required[strings.TrimPrefix(path, "spec.")], name), "}"+after)
			}
		}
	}
	visit(reflect.TypeFor[v1alpha1.MetadataQuorumSpec](), "spec", "", "")
	return found
}

func quoted(text string) string {
	encoded, _ := json.Marshal(text)
	return string(encoded)
}

// The generators produce values near the border between valid and invalid.
var (
	times = rapid.OneOf(
		rapid.StringMatching(`(0000|2024|2026|9999)-(0[1-9]|1[0-2])-(0[1-9]|2[89]|3[01])T(06|23):(00|59):(00|59)([.,][0-9]{1,20})?(Z|[+-](00|14|23|24):(00|59|60))`),
		rapid.StringMatching(`2026-[01][23]-[03][01][Tt ](6|06|24):(00|60):(00|60)([.,:x][0-9]{0,3})?([Zz]|[+-](01|25):?(00|61))?(T1)?`),
		rapid.StringMatching(`2026-12-30[Tt]06:00:00([.,:x][0-9]{0,3})?([Zz]|[+-](01|25):?(00|61))?(T1)?`),
	)
	sizes = rapid.OneOf(
		rapid.StringMatching(`[-+]?[0-9]{0,10}(\.[0-9]{0,4})?([KMGTPE]i|[numkMGTPE]|GB|gi| Gi)?`),
		rapid.StringMatching(`[-+]?[0-9]{0,2}(\.[0-9]{0,2})?[eE][-+]?[0-9]{0,11}(\.[0-9]?)?`),
		rapid.StringMatching(`[0-9]{60,70}`),
	)
	durations = rapid.StringMatching(`[-+]?([0-9]{0,12}(\.[0-9]{0,2})?(ns|us|ms|s|m|h|d)?){1,2}`)
	numbers   = rapid.SampledFrom([]string{"3", "3.0", "3.5", "-1", "2147483648", "9223372036854775807", "9223372036854775808", "1.0e+19", "1.0e+21", "1.0e-7"})
)

// slowQuantity matches an exponent whose power of ten takes long to compute.
var slowQuantity = regexp.MustCompile(`[eE][-+]?0*[1-9][0-9]{3}`)

// All teams' quorums share one list, which a client cannot read if one value does not decode.
func TestWhatTheSchemaAcceptsDecodes(t *testing.T) {
	c := newCRD(t)
	for kind, values := range map[reflect.Type]*rapid.Generator[string]{
		reflect.TypeFor[metav1.Time]():       rapid.Map(times, quoted),
		reflect.TypeFor[resource.Quantity](): rapid.OneOf(rapid.Map(sizes, quoted), numbers),
		reflect.TypeFor[metav1.Duration]():   rapid.Map(durations, quoted),
		reflect.TypeFor[int32]():             numbers,
		reflect.TypeFor[int64]():             numbers,
	} {
		for path, manifest := range parsedFields(kind) {
			t.Run(path, rapid.MakeCheck(func(rt *rapid.T) {
				value := values.Draw(rt, "value")
				obj, errs := c.admit(t, manifest(value), nil)
				if len(errs) > 0 {
					return
				}
				if slowQuantity.MatchString(value) {
					rt.Fatalf("%s is accepted, and slow to parse", value)
				}
				stored, _ := json.Marshal(obj)
				if err := json.Unmarshal(stored, &v1alpha1.MetadataQuorum{}); err != nil {
					rt.Fatalf("%s is accepted, but: %v", value, err)
				}
			}))
		}
	}
}

// A stored object may have passed only the format date-time, and the pattern of a quantity.
func TestWhatWasUsableStaysValid(t *testing.T) {
	c := newCRD(t)
	for path, manifest := range parsedFields(reflect.TypeFor[metav1.Time]()) {
		t.Run(path, rapid.MakeCheck(func(rt *rapid.T) {
			value := times.Draw(rt, "time")
			_, err := time.Parse(time.RFC3339, value)
			usable := err == nil && !strings.Contains(value, "T6:") // Go accepts an hour of one digit, and that format did not
			if _, errs := c.admit(t, manifest(quoted(value)), nil); usable && len(errs) > 0 {
				rt.Fatalf("%s is refused: %v", value, errs)
			}
		}))
	}
	size := parsedFields(reflect.TypeFor[resource.Quantity]())["spec.storage.size"]
	rapid.Check(t, func(rt *rapid.T) {
		value := rapid.StringMatching(`[-+]?([0-9]{1,20}(\.[0-9]{0,20})?|\.[0-9]{1,20})([KMGTPE]i|[numkMGTPE]|[eE][-+]?0{0,3}[0-9]{1,2})?`).Draw(rt, "size")
		if _, errs := c.admit(t, size(quoted(value)), nil); len(errs) > 0 {
			rt.Fatalf("%s is refused: %v", value, errs)
		}
	})
}

func TestRefusalsShowAValidForm(t *testing.T) {
	c := newCRD(t)
	for kind, bad := range map[reflect.Type][]string{
		reflect.TypeFor[metav1.Time](): {
			"2026-12-30T06:00:00z", "2026-12-30t06:00:00Z", "2026-12-30T06:00:00:123Z", "2026-12-30T06:00:00+25:00",
			"2026-02-30T06:00:00Z", "2026-12-30 06:00", "now", "",
		},
		reflect.TypeFor[resource.Quantity](): {"1e1.5", "1e-2000000000", "1e2000000000", "10GB"},
	} {
		for path, manifest := range parsedFields(kind) {
			for _, value := range bad {
				t.Run(path+"="+value, func(t *testing.T) {
					_, errs := c.admit(t, manifest(quoted(value)), nil)
					check(t, errs, " such as ")
				})
			}
		}
	}
}

// Before Kubernetes 1.33, a write of the status also fails on an unchanged value of the spec that breaks a rule.
func TestStoredValuesDoNotBlockOtherWrites(t *testing.T) {
	c := newCRD(t)
	const manifest = name + `spec: {storage: {size: "1e1.5"}, rollout: {restartedAt: "2026-12-30T06:00:00z"},
  restore: {from: {url: "s3://a"}, toTime: "2026-12-30t06:00:00Z"}}`
	old, _ := c.admit(t, manifest, nil)
	_, errs := c.admit(t, manifest, old)
	check(t, errs, "")
}
