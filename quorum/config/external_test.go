package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestExternalAddresses(t *testing.T) {
	for file, want := range map[string]string{
		"":                                      "0 ",
		"7=q.example.com:443":                   "1 q.example.com:443",
		"\ufeff# note\r\n\r\n7 = a:1 \r\n8=b:2": "2 a:1",
		"7=[2001:db8::1]:9094\n":                "1 [2001:db8::1]:9094",
		"seven=a:1":                             `"seven" is not a valid node id`,
		"-7=a:1":                                `"-7" is not a valid node id`,
		"7=a":                                   `node 7: "a" is not a valid HOST:PORT`,
		"7=0.0.0.0:1":                           "node 7: no client can dial",
		"7=a:0":                                 "node 7: no client can dial",
		"7=" + strings.Repeat("a", 254) + ":1":  "node 7: no client can dial",
	} {
		addresses, err := ParseExternalAddresses([]byte(file))
		got := fmt.Sprint(len(addresses), " ", hostPort(addresses[7]))
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %s, want %s", file, got, want)
		}
	}
}
