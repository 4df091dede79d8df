package wire

import (
	"math"
	"reflect"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// MaxString is the protocol's limit for a string, in bytes. The compact encoding can express more, but Kafka reads no more, and
// kmsg encodes a message that has a longer string as nil.
const MaxString = math.MaxInt16

// hasLongString reports whether a request that was decoded from size bytes has a string above MaxString.
func hasLongString(req kmsg.Request, size int) bool {
	return size > MaxString && req.AppendTo(make([]byte, 0, size)) == nil
}

// shortened returns a copy of a response in which every string is cut to MaxString. Requests have no longer strings, but a message
// that quotes one can be longer, and so can a stored name.
func shortened(resp kmsg.Response) kmsg.Response {
	return shortenedValue(reflect.ValueOf(resp)).Interface().(kmsg.Response)
}

// shortenedValue does not change v, because a response shares its slices and pointers with the member's state.
func shortenedValue(v reflect.Value) reflect.Value {
	out := reflect.New(v.Type()).Elem()
	out.Set(v)
	switch kind := v.Kind(); {
	case kind == reflect.String:
		out.SetString(shortenedString(v.String()))
	case kind == reflect.Pointer && !v.IsNil():
		out.Set(shortenedValue(v.Elem()).Addr())
	case kind == reflect.Slice && v.Len() > 0 && v.Type().Elem().Kind() != reflect.Uint8:
		out.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
		for i := range v.Len() {
			out.Index(i).Set(shortenedValue(v.Index(i)))
		}
	case kind == reflect.Struct:
		for i := range v.NumField() {
			if field := out.Field(i); field.CanSet() {
				field.Set(shortenedValue(field))
			}
		}
	}
	return out
}

func shortenedString(s string) string {
	if len(s) <= MaxString {
		return s
	}
	end := MaxString
	for end > MaxString-utf8.UTFMax && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end]
}
