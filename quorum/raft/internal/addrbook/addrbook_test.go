package addrbook

import (
	"strings"
	"testing"
)

func at(host string) Addr { return Addr{Host: host, Port: 1} }

// order returns the hosts of a peer, best first.
func order(b *Book, p Peer) string {
	var busy []Addr
	var hosts strings.Builder
	for a, ok := b.Pick(p); ok; a, ok = b.Pick(p, busy...) {
		busy = append(busy, a)
		hosts.WriteString(a.Host)
	}
	return hosts.String()
}

func TestRanking(t *testing.T) {
	const p = Bootstrap
	a, b, c := at("a"), at("b"), at("c")
	for name, test := range map[string]struct {
		events func(*Book)
		want   string
	}{
		"the newest address is first":       {func(*Book) {}, "cba"},
		"adding it again changes nothing":   {func(k *Book) { k.Add(p, a) }, "cba"},
		"a response moves it up":            {func(k *Book) { k.Responded(p, a, false) }, "acb"},
		"so does a connection from there":   {func(k *Book) { k.Seen(p, a) }, "acb"},
		"but that does not undo a failure":  {func(k *Book) { k.Failed(p, c); k.Seen(p, c) }, "bac"},
		"failed addresses take turns":       {func(k *Book) { k.Failed(p, c); k.Failed(p, a); k.Failed(p, b); k.Failed(p, c) }, "abc"},
		"unhelpful is better than failed":   {func(k *Book) { k.Failed(p, c); k.Unhelpful(b) }, "abc"},
		"a response undoes failures":        {func(k *Book) { k.Failed(p, a); k.Responded(p, a, false) }, "acb"},
		"an announcement displaces no peer": {func(k *Book) { k.Responded(p, a, false); k.Announced(p, at("d")) }, "acbd"},
		"other peers are separate":          {func(k *Book) { k.Add(1, c); k.Failed(1, c) }, "cba"},
	} {
		var book Book
		for _, addr := range []Addr{a, b, c} {
			book.Add(p, addr)
		}
		if test.events(&book); order(&book, p) != test.want {
			t.Errorf("%s: order %s, want %s", name, order(&book, p), test.want)
		}
	}
}

func TestOnlyMembersLoseTheirWorstAddress(t *testing.T) {
	for p, want := range map[Peer]string{1: "gfdcba", Bootstrap: "gfdcbae"} {
		var book Book
		for _, host := range "abcdefg" {
			book.Add(p, at(string(host)))
			if host == 'e' {
				book.Failed(p, at("e"))
			}
		}
		if got := order(&book, p); got != want {
			t.Errorf("peer %d: order %s, want %s", p, got, want)
		}
	}
}

func TestAPeerIsLostAfterTwoFailuresAtEachAddress(t *testing.T) {
	var book Book
	if book.Lost(1) {
		t.Error("a peer without addresses is lost")
	}
	book.Add(1, at("a"))
	book.Add(1, at("b"))
	for i, host := range []string{"a", "b", "a", "b"} {
		if book.Failed(1, at(host)); book.Lost(1) != (i == 3) {
			t.Errorf("after %d failures: lost is %t", i+1, book.Lost(1))
		}
	}
}

func TestAnIdentifiedPeerIsConfirmedOnlyWhereItIdentifiesItself(t *testing.T) {
	var book Book
	if book.Responded(1, at("a"), false); !book.Confirmed(1, at("a")) {
		t.Error("an anonymous peer is not confirmed where it responds")
	}
	if book.Responded(1, at("b"), true); book.Confirmed(1, at("a")) || !book.Confirmed(1, at("b")) {
		t.Error("want it confirmed at b only")
	}
}
