package identity

import "github.com/kraft-operator/kraft-operator/quorum/wire"

// Caller is the class of a request's sender, for authorization.
type Caller uint8

// The callers, in the order of the table's columns.
const (
	ByVoter     Caller = iota // a member that may vote
	ByObserver                // a member that may not
	ByAdmin                   // the operator, or a user with that role
	ByAppender                // a user with the role append
	ByReader                  // a user with the role read
	ByAnonymous               // a TLS client that has not logged in, or a user with the role none
	ByPlain                   // a plaintext client at StepTLS, where PlainClients admits it
	callerCount = iota
)

// Verdict is the result of authorization.
type Verdict uint8

// The verdicts.
const (
	Close    Verdict = iota // close the connection: a correct client of this class never sends the request
	Deny                    // respond with an authorization error
	Self                    // Allow if the request's node id is that of the certificate, otherwise Close
	NonVoter                // Allow if the request's node id is not a voter's, otherwise Close
	Allow
)

// Listener is where a request arrives. HEALTH needs no authorization.
type Listener uint8

// The listeners that authorize requests.
const (
	Controller Listener = iota
	Client
	Administration // HTTP
)

// HTTP takes the place of the API key for all requests to ADMIN.
const HTTP int16 = -1

// Decide returns the verdict for a request. For a request that is not in the table it is Close.
func Decide(at Listener, request int16, by Caller) Verdict {
	if at == Client {
		return decideClient(request, by)
	}
	return table[at][request][by]
}

// decideClient applies the senders in package wire's table of requests.
//
// Members forward some requests of their clients to the leader's CLIENT listener. Whatever a member
// may send there, its clients can send through it.
func decideClient(request int16, by Caller) Verdict {
	senders, served := wire.SendersOf(request)
	switch {
	case !served, by == ByPlain && (request == wire.SaslHandshake || request == wire.SaslAuthenticate):
		return Close
	case by == ByPlain, senders.Includes(senderOf[by]):
		return Allow
	default:
		return Deny
	}
}

var senderOf = [callerCount]wire.Senders{
	ByVoter: wire.Members, ByObserver: wire.Members, ByAnonymous: wire.Anonymous,
	ByAdmin: wire.Admins, ByAppender: wire.Appenders, ByReader: wire.Readers,
}

// table lists which caller may send which request to the other listeners. It does not apply to plaintext
// connections before StepTLS: those may send anything.
var table = [...]map[int16][callerCount]Verdict{
	Controller: {
		// voter, observer, admin, append, read, anonymous, plain
		wire.ApiVersions:      {Self, Self, Allow, Allow, Allow, Allow, NonVoter},
		wire.DescribeCluster:  {Allow, Allow, Allow, Deny, Deny, Deny, Allow},
		wire.DescribeQuorum:   {Allow, Allow, Allow, Deny, Deny, Deny, Allow},
		wire.Fetch:            {Self, Self, Close, Close, Close, Close, NonVoter},
		wire.FetchSnapshot:    {Self, Self, Close, Close, Close, Close, NonVoter},
		wire.Vote:             {Self, Close, Close, Close, Close, Close, Close},
		wire.BeginQuorumEpoch: {Self, Close, Close, Close, Close, Close, Close},
		wire.EndQuorumEpoch:   {Self, Close, Close, Close, Close, Close, Close},
		wire.UpdateRaftVoter:  {Self, Close, Close, Close, Close, Close, Close},
		wire.AddRaftVoter:     {Self, Close, Allow, Deny, Deny, Deny, Allow}, // a member adds itself with auto.join
		wire.RemoveRaftVoter:  {Self, Close, Allow, Deny, Deny, Deny, Allow},
		wire.UpdateFeatures:   {Close, Close, Allow, Deny, Deny, Deny, Allow},
	},
	Administration: {
		HTTP: {Deny, Deny, Allow, Deny, Deny, Deny, Allow},
	},
}
