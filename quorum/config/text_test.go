package config

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// Characters that are invisible in an editor do not affect the result.
func TestFilesAsEditorsSaveThem(t *testing.T) {
	const file = minimal + "broker.rack=Zürich 1\nobserver.only=false\n"
	want := parse(t, file)
	wide := func(order binary.AppendByteOrder, text string) string {
		var b []byte
		for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
			b = order.AppendUint16(b, unit)
		}
		return string(b)
	}
	for name, data := range map[string]string{
		"byte order mark":               "\ufeff" + file,
		"Windows":                       "\ufeff" + strings.ReplaceAll(file, "\n", "\r\n"),
		"old Mac":                       strings.ReplaceAll(file, "\n", "\r"),
		"Notepad's Unicode":             wide(binary.LittleEndian, file),
		"Notepad's big endian":          wide(binary.BigEndian, file),
		"two files, one after another":  strings.Replace(file, "log.dirs", "\ufefflog.dirs", 1),
		"no-break spaces":               strings.Replace(file, "node.id=1", "\u00a0node.id\u00a0=\u00a01\u00a0", 1),
		"places to break a long line":   strings.Replace(file, "q-0:9093,", "q-0:9093,\u200b", 1),
		"marks of direction":            strings.Replace(file, "q-0:9093,", "\u200eq-0:9093\u200f,", 1),
		"spaces at the ends":            strings.ReplaceAll(file, "\n", " \t\n"),
		"capitals":                      strings.Replace(file, "=false", "=False", 1),
		"comments of an older encoding": "# K\xf6ln\n" + file,
	} {
		got, err := Parse("quorum.properties", []byte(data), Host{})
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(Config{}, "Set")); diff != "" { // Set holds the raw text
			t.Errorf("%s (-want +got)\n%s", name, diff)
		}
	}
}

// A value with intentional invisible characters is written with escapes, and is read back unchanged.
func TestIntentionalInvisibleCharactersAreEscaped(t *testing.T) {
	const revision = "\u00a0a\u200b\ufeffb \u200c c\u2007d"
	data, err := Render(map[string]string{"config.revision": revision})
	if err != nil {
		t.Fatal(err)
	}
	if got := parse(t, minimal+string(data)).Revision; got != revision {
		t.Errorf("%s gives %+q, want %+q", data, got, revision)
	}
}

// A file that is not a member's configuration is rejected at once, with a short reason.
func TestWrongFiles(t *testing.T) {
	var keys strings.Builder
	for i := 0; keys.Len() < MaxBytes-100; i++ {
		fmt.Fprintf(&keys, "controller.quorum.fetch.timeout.%d=b\n", i)
	}
	for name, test := range map[string]struct {
		data []byte
		want string
	}{
		"huge":      {bytes.Repeat([]byte("a=b\n"), MaxBytes/4+1), "f: it is larger than 1048576 bytes: is it a properties file?"},
		"many keys": {[]byte(keys.String()), "; and more: is it the properties file of a member?"},
		"binary":    {[]byte("\x7fELF\x00\x00"), "f: it holds zero bytes: expected a text file in UTF-8"},
		"quotes":    {[]byte(minimal + `max.connections="5"`), `f: line 5: max.connections="5": expected an integer from 1 to 1000000, without quotes`},
		"old text":  {[]byte(minimal + "broker.rack=K\xf6ln"), `f: line 5: broker.rack="K\xf6ln": expected UTF-8`},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Parse("f", test.data, Host{})
			if err == nil || !strings.HasSuffix(err.Error(), test.want) || len(err.Error()) > 4000 {
				t.Errorf("\n got %.4000v\nwant %s", err, test.want)
			}
		})
	}
}
