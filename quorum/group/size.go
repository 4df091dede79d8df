package group

// maxMemberBytes limits the size of a member's metadata and of its assignment. With one topic, clients
// need about 100 bytes.
const maxMemberBytes = 4 << 10

// Oversized reports whether a request would make the coordinator keep more than maxMemberBytes for a
// member. The caller must refuse such a request before Step. Otherwise a few members could use up
// maxRecordBytes, which all groups share.
func Oversized(r Request) bool {
	const entry = 32 // overhead of a list entry, since even an empty one takes memory
	size := 0
	switch r := r.(type) {
	case Join:
		size = len(r.Group) + len(r.Instance) + len(r.Client.ID) + len(r.ProtocolType)
		for _, p := range r.Protocols {
			size += entry + len(p.Name) + len(p.Metadata)
		}
	case Sync:
		for _, a := range r.Assignments {
			size = max(size, len(a.Assignment))
		}
	case ConsumerHeartbeat:
		size = len(r.Group) + len(r.Instance) + len(r.Client.ID) + len(r.Member)
		for _, topic := range r.Topics {
			size += entry + len(topic)
		}
		if r.Regex != nil {
			size += len(*r.Regex)
		}
	case Commit:
		size = len(r.Group) // the metadata has its own limit and error code
	default:
	}
	return size > maxMemberBytes
}
