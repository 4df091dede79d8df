package wire

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// These tests keep answers that make interop compares with Kafka's.

func TestMetadataNamesTopicsAsKafkaDoes(t *testing.T) {
	c := clientCodec()
	type named = kmsg.MetadataRequestTopic
	for name, test := range map[string]struct {
		topics []named
		want   raft.ErrorCode // of the last topic
	}{
		"an ID and an empty name":         {[]named{{TopicID: c.TopicID, Topic: new("")}}, raft.NoError},
		"an unknown ID and an empty name": {[]named{{TopicID: raft.UUID{0: 9}, Topic: new("")}}, raft.UnknownTopicID},
		"another topic":                   {[]named{{Topic: new("other")}}, invalidTopic},
		"another topic beside ours":       {[]named{{Topic: &c.Topic}, {Topic: new("other")}}, raft.UnknownTopicOrPartition},
	} {
		_, resp := answer(t, c, &kmsg.MetadataRequest{Topics: test.topics, AllowAutoTopicCreation: true}, 12, &MetadataResponse{}, Extra{})
		if got := resp.(*kmsg.MetadataResponse).Topics[len(test.topics)-1]; got.ErrorCode != int16(test.want) {
			t.Errorf("%s: error %d, want %d", name, got.ErrorCode, test.want)
		}
	}
}

func TestOnlyIncrementalFetchesNeedASession(t *testing.T) {
	c := clientCodec()
	for epoch, served := range map[int32]bool{-1: true, 0: true, 1: false} {
		req := fetchRequest(c)
		req.SessionID, req.SessionEpoch = -1, epoch
		if r, err := c.Decode(frameOf(req, 11)); err != nil || served != (r.Body != nil) {
			t.Errorf("session epoch %d: %+v, %v, want served to be %t", epoch, r, err, served)
		}
	}
}

func TestOnlyTopicSettingsAreWritable(t *testing.T) {
	c, settings := clientCodec(), []Setting{{Name: "a", Value: "b"}}
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: c.Topic}, {ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "0"},
	}}
	_, resp := answer(t, c, req, 4, &DescribeConfigsResponse{Topic: settings, Member: settings}, Extra{})
	if got := resp.(*kmsg.DescribeConfigsResponse).Resources; got[0].Configs[0].ReadOnly || !got[1].Configs[0].ReadOnly {
		t.Errorf("got %+v", got)
	}
}

func TestAuthorizedOperationsFollowTheRole(t *testing.T) {
	const read, write, remove, describe, describeConfigs = 1 << 3, 1 << 4, 1 << 6, 1 << 8, 1 << 10
	for _, test := range []struct {
		sender       Senders
		topic, group int32
	}{
		{0, read | write | describe | describeConfigs, read | describe | remove},
		{Admins, read | write | describe | describeConfigs, read | describe | remove},
		{appending, read | write | describe | describeConfigs, read | describe},
		{reading, read | describe | describeConfigs, read | describe},
	} {
		if topic, group := onTopic.authorized(test.sender, true), onGroup.authorized(test.sender, true); topic != test.topic || group != test.group {
			t.Errorf("%+v: got %d and %d", test, topic, group)
		}
	}
	for _, asks := range []bool{false, true} {
		_, resp := answer(t, clientCodec(), &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: asks}, 12, &MetadataResponse{}, Extra{})
		if got := resp.(*kmsg.MetadataResponse).Topics[0].AuthorizedOperations; asks == (got == math.MinInt32) {
			t.Errorf("asked: %t, got %d", asks, got)
		}
	}
}
