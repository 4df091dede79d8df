package client_test

import (
	"errors"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func TestCodesAreKafkas(t *testing.T) {
	for code, want := range map[raft.ErrorCode]string{
		client.CodeMessageTooLarge:            "MESSAGE_TOO_LARGE",
		client.CodeTopicAuthorizationFailed:   "TOPIC_AUTHORIZATION_FAILED",
		client.CodeClusterAuthorizationFailed: "CLUSTER_AUTHORIZATION_FAILED",
		client.CodeConditionFailed:            "POLICY_VIOLATION",
		client.CodeInvalidRecord:              "INVALID_RECORD",
	} {
		if got := (&client.Error{Code: code}).Error(); got != want {
			t.Errorf("code %d is %s, want %s", code, got, want)
		}
	}
}

func TestRejectedAppendsHaveTheirCodes(t *testing.T) {
	quorum := startQuorum()
	defer quorum.stop()
	l, err := new(client.Client).OpenLog(quorum.Client, client.FromEarliest)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	key := []byte("key")
	if _, err := l.Append(t.Context(), key, nil); err != nil {
		t.Fatal(err)
	}
	for want, record := range map[raft.ErrorCode]client.Record{
		client.CodeMessageTooLarge: {Key: key, Value: make([]byte, 9<<20)},
		client.CodeInvalidRecord:   {Value: []byte("no key")},
		client.CodeConditionFailed: {Key: key, Headers: []client.Header{{Key: client.HeaderIfUnchangedSince, Value: []byte("0")}}},
	} {
		_, err := l.AppendBatch(t.Context(), record)
		if rejected, ok := errors.AsType[*client.Error](err); !ok || rejected.Code != want {
			t.Errorf("got %v, want code %d", err, want)
		}
	}
}
