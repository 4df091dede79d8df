package identity

import "github.com/kraft-operator/kraft-operator/quorum/wire"

// Caller is who asks, as far as that decides what may be asked.
type Caller uint8

// The callers, in the order of the table's columns.
const (
	ByVoter     Caller = iota // a member that may vote
	ByObserver                // a member that may not
	ByAdmin                   // the operator, or a user with that role
	ByAppender                // a user with that role
	ByReader                  // likewise
	ByAnonymous               // somebody by TLS who has not logged in, or whose role is none
	ByPlain                   // somebody without TLS, where members speak TLS with each other and clients need not
	callerCount = iota
)

// Verdict is what becomes of a request.
type Verdict uint8

// The verdicts.
const (
	Close    Verdict = iota // the connection is closed: no honest program of that caller asks this
	Deny                    // the answer is an error that programs show to people
	Self                    // Okay if it speaks for the member of the certificate, else Shut
	NonVoter                // Allow if it speaks for no voter, else Shut
	Allow
)

// Listener is where a request comes in. HEALTH is open to all.
type Listener uint8

// The listeners that ask who it is.
const (
	Controller Listener = iota
	Client
	Administration // HTTP
)

// HTTP stands in the place of a request's key for whatever is asked of ADMIN.
const HTTP int16 = -1

// Decide looks a request up. A request that is not in the table is closed to everybody.
func Decide(at Listener, request int16, by Caller) Verdict { return table[at][request][by] }

// table is who may ask what. Where members speak plain with each other, whoever speaks plain may ask anything: that is not in
// here.
//
// Members ask on CLIENT what their own clients ask of them and only the leader knows. Whatever a member may ask there, its
// clients can ask through it.
var table = [...]map[int16][callerCount]Verdict{
	Controller: {
		//                      voter observer admin append read stranger plain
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
	Client: {
		//                            voter observer admin append read stranger plain
		wire.ApiVersions:            {Allow, Allow, Allow, Allow, Allow, Allow, Allow},
		wire.SaslHandshake:          {Allow, Allow, Allow, Allow, Allow, Allow, Close},
		wire.SaslAuthenticate:       {Allow, Allow, Allow, Allow, Allow, Allow, Close},
		wire.Metadata:               {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.DescribeCluster:        {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.DescribeQuorum:         {Allow, Allow, Allow, Allow, Allow, Deny, Allow},
		wire.DescribeConfigs:        {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.DescribeLogDirs:        {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.Fetch:                  {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.ListOffsets:            {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.OffsetForLeaderEpoch:   {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.Produce:                {Deny, Deny, Allow, Allow, Deny, Deny, Allow},
		wire.InitProducerID:         {Allow, Allow, Allow, Allow, Deny, Deny, Allow},
		wire.FindCoordinator:        {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.JoinGroup:              {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.SyncGroup:              {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.Heartbeat:              {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.LeaveGroup:             {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.ConsumerGroupHeartbeat: {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.OffsetCommit:           {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.OffsetFetch:            {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.ListGroups:             {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.DescribeGroups:         {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.ConsumerGroupDescribe:  {Deny, Deny, Allow, Allow, Allow, Deny, Allow},
		wire.DeleteGroups:           {Deny, Deny, Allow, Deny, Deny, Deny, Allow}, // these two change what others have
		wire.OffsetDelete:           {Deny, Deny, Allow, Deny, Deny, Deny, Allow},
		// Nobody can do these here. The answer says why, and what to do instead.
		wire.CreateTopics:      {Allow, Allow, Allow, Allow, Allow, Allow, Allow},
		wire.DeleteTopics:      {Allow, Allow, Allow, Allow, Allow, Allow, Allow},
		wire.CreatePartitions:  {Allow, Allow, Allow, Allow, Allow, Allow, Allow},
		wire.AlterConfigs:      {Allow, Allow, Allow, Allow, Allow, Allow, Allow},
		wire.AlterConfigsByKey: {Allow, Allow, Allow, Allow, Allow, Allow, Allow},
		wire.DescribeACLs:      {Allow, Allow, Allow, Allow, Allow, Allow, Allow},
		wire.CreateACLs:        {Allow, Allow, Allow, Allow, Allow, Allow, Allow},
		wire.DeleteACLs:        {Allow, Allow, Allow, Allow, Allow, Allow, Allow},
		wire.AddRaftVoter:      {Allow, Allow, Allow, Allow, Allow, Allow, Allow},
		wire.RemoveRaftVoter:   {Allow, Allow, Allow, Allow, Allow, Allow, Allow},
		wire.UpdateFeatures:    {Allow, Allow, Allow, Allow, Allow, Allow, Allow},
	},
	Administration: {
		HTTP: {Deny, Deny, Allow, Deny, Deny, Deny, Allow},
	},
}
