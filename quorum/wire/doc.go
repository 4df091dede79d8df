// Package wire translates between Kafka's protocol and this project's types: frames, headers, versions and messages.
//
// requests.go lists what each listener serves, and says how to add a request. Input is untrusted, so every length is checked before memory
// is allocated for it. Requests for another topic or partition are answered here and never reach a handler.
//
//	Codec.Decode          request frame  → Request   (server side; may already contain the response)
//	Codec.Encode…         response value → Frame     (server side)
//	Codec.EncodeRequest   raft.Request   → frame     (towards a peer)
//	Codec.DecodeResponse  response frame → Reply     (from a peer)
//
// Do not rely on this package: it may change with any release.
package wire
