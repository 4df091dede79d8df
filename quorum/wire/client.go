package wire

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func initProducerIDOf(req *kmsg.InitProducerIDRequest) *InitProducerIDRequest {
	return &InitProducerIDRequest{Transactional: req.TransactionalID != nil, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch}
}

// deduplicate removes repeated items from a request. Real clients send none, and a small request must
// not produce a response that exhausts memory, such as a group's members listed thousands of times.
func deduplicate[T any](asked []T, name func(T) any) []T {
	seen := map[any]bool{}
	return slices.DeleteFunc(asked, func(each T) bool {
		again := seen[name(each)]
		seen[name(each)] = true
		return again
	})
}

func itself(name string) any { return name }

func (c *Codec) encodeClient(r *Request, response any, x Extra) Frame {
	switch resp := response.(type) {
	case *ProduceResponse:
		return responseFrame(r.Header, c.produceResponse(r, resp))
	case *ClientFetchResponse:
		return c.encodeClientFetch(r, resp, x.Records, x.SectionBytes)
	case *ListOffsetsResponse:
		return responseFrame(r.Header, c.listOffsetsResponse(r, resp))
	case *MetadataResponse:
		return responseFrame(r.Header, c.metadataResponse(r, resp))
	case *InitProducerIDResponse:
		out := kmsg.NewPtrInitProducerIDResponse()
		out.ErrorCode = int16(resp.Error)
		out.ProducerID = resp.ProducerID
		out.ProducerEpoch = resp.ProducerEpoch
		return responseFrame(r.Header, out)
	case *OffsetForLeaderEpochResponse:
		return responseFrame(r.Header, c.offsetForLeaderEpochResponse(r, resp))
	case *DescribeConfigsResponse:
		return responseFrame(r.Header, c.describeConfigsResponse(r, resp))
	case kmsg.Response:
		return responseFrame(r.Header, resp)
	case *FindCoordinatorResponse:
		return responseFrame(r.Header, findCoordinatorResponse(r, resp))
	case *SaslHandshakeResponse:
		return responseFrame(r.Header, saslHandshakeResponse(resp))
	case *SaslAuthenticateResponse:
		return responseFrame(r.Header, saslAuthenticateResponse(resp))
	case group.Response:
		return c.encodeGroup(r, resp)
	default:
		panic(fmt.Sprintf("wire: cannot encode %T", response))
	}
}

// Splits reports whether the records of the response to this Fetch can be sent separately from the
// rest of the frame, for example straight from a file. That holds for replicas, and for clients whose
// request lists the quorum's partition first.
func (r *Request) Splits() bool {
	if r.topics == nil { // a replica's Fetch
		return true
	}
	first := r.topics[0].partitions
	return len(first) > 0 && first[0].ours
}

// HasUnknownPartitions reports whether a Produce names other partitions in addition to the quorum's.
func (r *Request) HasUnknownPartitions() bool {
	return slices.ContainsFunc(r.topics, func(t topicEcho) bool {
		return slices.ContainsFunc(t.partitions, func(p partitionEcho) bool { return !p.ours })
	})
}

// encodeClientFetch encodes a consumer's Fetch response. It copies the records into the frame only if
// r.Splits() is false. apart is the number of record bytes that the caller sends separately.
func (c *Codec) encodeClientFetch(r *Request, f *ClientFetchResponse, records [][]byte, apart int) Frame {
	resp := c.clientFetchResponse(r, f)
	if len(records) == 0 || r.Splits() {
		return fetchFrame(r.Header, resp, records, apart)
	}
	for t, e := range r.topics {
		for p := range e.partitions {
			resp.Topics[t].Partitions[p].RecordBatches = []byte{}
			if e.partitions[p].ours {
				for _, b := range records {
					resp.Topics[t].Partitions[p].RecordBatches = append(resp.Topics[t].Partitions[p].RecordBatches, b...)
				}
			}
		}
	}
	return responseFrame(r.Header, resp)
}

func (c *Codec) decodeListOffsets(r *Request, req *kmsg.ListOffsetsRequest) {
	for _, t := range req.Topics {
		e := topicEcho{name: t.Topic}
		for _, p := range t.Partitions {
			ours := r.Body == nil && c.named(t.Topic, p.Partition)
			if ours {
				r.Body = &ListOffsetsRequest{
					LeaderEpoch: raft.Epoch(p.CurrentLeaderEpoch), Timestamp: p.Timestamp, Stale: isStale(&req.UnknownTags), Relayed: isRelayed(req),
				}
			}
			e.partitions = append(e.partitions, partitionEcho{p.Partition, ours})
		}
		r.topics = append(r.topics, e)
	}
	if r.Body == nil {
		r.Answer = c.Encode(r, &ListOffsetsResponse{}, Extra{})
	}
}

func (c *Codec) listOffsetsResponse(r *Request, l *ListOffsetsResponse) kmsg.Response {
	resp := kmsg.NewPtrListOffsetsResponse()
	if req, ok := r.Body.(*ListOffsetsRequest); ok && req.Stale {
		setAge(&resp.UnknownTags, l.Age)
	}
	for _, t := range r.topics {
		topic := kmsg.ListOffsetsResponseTopic{Topic: t.name}
		for _, e := range t.partitions {
			p := kmsg.NewListOffsetsResponseTopicPartition()
			p.Partition = e.index
			p.Timestamp = -1
			p.Offset = -1
			p.LeaderEpoch = -1
			switch {
			case !e.ours:
				p.ErrorCode = int16(raft.UnknownTopicOrPartition)
			case l.Error == raft.OffsetNotAvailable && r.Version < 5:
				p.ErrorCode = int16(LeaderNotAvailable) // this version predates OFFSET_NOT_AVAILABLE
			case l.Error != raft.NoError:
				p.ErrorCode = int16(l.Error)
			default:
				p.Timestamp = l.Timestamp
				p.Offset = l.Offset
				p.LeaderEpoch = int32(l.LeaderEpoch)
			}
			topic.Partitions = append(topic.Partitions, p)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

func (c *Codec) decodeMetadata(r *Request, req *kmsg.MetadataRequest) {
	m := &MetadataRequest{}
	_, m.Standby = findTag(&req.UnknownTags)
	makes := req.AllowAutoTopicCreation || r.Version < 4 // before version 4, auto-creation was implied
	var topics []metadataEcho
	for _, t := range req.Topics {
		e := metadataEcho{name: t.Topic, id: t.TopicID}
		if e.id != (raft.UUID{}) {
			e.name = nil // an ID takes precedence: Java sends an empty name with it
		}
		e.ours = (e.name != nil && *e.name == c.Topic) || (e.name == nil && e.id == c.TopicID)
		m.Ours = m.Ours || e.ours
		m.Others = m.Others || (makes && !e.ours && e.name != nil)
		topics = append(topics, e)
	}
	// A null list asks for all topics, and an empty list for none. Version 0 has no null, so there the
	// empty list asks for all.
	if all := req.Topics == nil || r.Version == 0 && len(req.Topics) == 0; all {
		m.Ours = true
		topics = []metadataEcho{{ours: true}}
	}
	r.Body = m
	r.echo = &echo{metadataTopics: topics}
	r.operations, r.clusterOperations = req.IncludeTopicAuthorizedOperations, req.IncludeClusterAuthorizedOperations
}

func (c *Codec) metadataResponse(r *Request, m *MetadataResponse) kmsg.Response {
	resp := kmsg.NewPtrMetadataResponse()
	resp.ClusterID, resp.ControllerID = &c.ClusterID, int32(m.Controller)
	resp.AuthorizedOperations = onCluster.authorized(r.Sender, r.clusterOperations && m.Error != TopicAuthorization)
	switch {
	case c.Self == nil:
	case m.Relays:
		setRelay(resp, c.Self.Key.ID)
	case m.TellsID:
		setResponder(resp, c.Self.Key.ID)
	}
	if m.Standby {
		setTag(&resp.UnknownTags, nil)
	}
	asked := r.Body.(*MetadataRequest)
	for _, b := range m.Brokers {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: int32(b.ID), Host: b.Host, Port: int32(b.Port), Rack: message(b.Rack)})
	}
	for _, e := range r.echo.metadataTopics {
		t := kmsg.NewMetadataResponseTopic()
		switch {
		case e.ours && m.Error == TopicAuthorization: // clients would retry if the partition had this error
			t.ErrorCode = int16(m.Error)
			t.Topic = &c.Topic
			t.TopicID = c.TopicID
		case e.ours:
			t.Topic, t.TopicID = &c.Topic, c.TopicID
			t.AuthorizedOperations = onTopic.authorized(r.Sender, r.operations)
			p := kmsg.NewMetadataResponseTopicPartition()
			p.ErrorCode = int16(m.Error)
			p.Leader = int32(m.Leader)
			p.LeaderEpoch = int32(m.Epoch)
			for _, id := range m.Replicas {
				p.Replicas = append(p.Replicas, int32(id))
			}
			for _, id := range m.InSync {
				p.ISR = append(p.ISR, int32(id))
			}
			t.Partitions = append(t.Partitions, p)
		case e.name != nil && asked.Others && !asked.Ours:
			// The client wants the topic to be auto-created. INVALID_TOPIC_EXCEPTION makes it fail at once,
			// whereas after UNKNOWN_TOPIC_OR_PARTITION it would retry for a minute. A client that also names the
			// quorum's topic must not fail: Java's consumer allows auto-creation by default, and would throw.
			t.ErrorCode, t.Topic = int16(invalidTopic), e.name
		case e.name != nil:
			t.ErrorCode, t.Topic = int16(raft.UnknownTopicOrPartition), e.name
		default:
			t.ErrorCode, t.TopicID = int16(raft.UnknownTopicID), e.id
			if r.Version < 12 {
				t.Topic = new("") // not nullable before version 12
			}
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

func (c *Codec) decodeOffsetForLeaderEpoch(r *Request, req *kmsg.OffsetForLeaderEpochRequest) {
	for _, t := range req.Topics {
		e := topicEcho{name: t.Topic}
		for _, p := range t.Partitions {
			ours := r.Body == nil && c.named(t.Topic, p.Partition)
			if ours {
				r.Body = &OffsetForLeaderEpochRequest{
					CurrentEpoch: raft.Epoch(p.CurrentLeaderEpoch), Epoch: raft.Epoch(p.LeaderEpoch), AnyMember: isStale(&req.UnknownTags),
				}
			}
			e.partitions = append(e.partitions, partitionEcho{p.Partition, ours})
		}
		r.topics = append(r.topics, e)
	}
	if r.Body == nil {
		r.Answer = c.Encode(r, &OffsetForLeaderEpochResponse{}, Extra{})
	}
}

func (c *Codec) offsetForLeaderEpochResponse(r *Request, o *OffsetForLeaderEpochResponse) kmsg.Response {
	resp := kmsg.NewPtrOffsetForLeaderEpochResponse()
	for _, t := range r.topics {
		topic := kmsg.OffsetForLeaderEpochResponseTopic{Topic: t.name}
		for _, e := range t.partitions {
			p := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			p.Partition = e.index
			p.LeaderEpoch = -1
			p.EndOffset = -1
			switch {
			case !e.ours:
				p.ErrorCode = int16(raft.UnknownTopicOrPartition)
			case o.Error != raft.NoError:
				p.ErrorCode = int16(o.Error)
			default:
				p.LeaderEpoch, p.EndOffset = int32(o.Epoch), o.EndOffset
			}
			topic.Partitions = append(topic.Partitions, p)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}
