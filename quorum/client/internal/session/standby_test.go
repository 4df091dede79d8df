package session

import "testing"

func TestAStandbyDoesNotCountOnceTheTableReadsAtItsMember(t *testing.T) {
	r := ForTest(t)
	s := r.session
	idle := &idleConn{Conn: &Conn{member: "b"}}
	s.member("b").idle = []*idleConn{idle}
	defer func() { s.member("b").idle = nil }() // it cannot be closed
	s.standby = standby{address: "b", idle: idle}

	s.readsAt(r, &Conn{member: "a"}, false)
	s.readsAt(r, &Conn{member: "b"}, false) // as on a connection that a lookup has left there
	if s.hasStandby() {
		t.Error("the session would open no other standby")
	}
}
