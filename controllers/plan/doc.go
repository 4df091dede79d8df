// Package plan decides what to do next for one quorum. It is pure: an Observation goes in, a Step comes out; nothing
// is read, written, logged, or timed, and the same facts give the same step.
//
// The step is derived from facts on every pass. There is no phase that steers: an operator that starts in the middle of
// a roll, or finds status deleted, goes on with the members that are still outdated.
//
// Standing duties are done in every pass once the identity record is read, whatever the rules wait for: shared objects,
// revisions, lost owners, what protects claims, the size of volumes, the number of observers, and Pods of members that have none. They never take
// a running voter away. A member that is gone comes back as it was while the wanted revision fails elsewhere.
//
// Rules come after them. The first that applies decides, and the order is the policy:
//
//	deletion                the resource is going: nothing is done, the garbage collector has the rest
//	pause                   spec.paused: nothing is done
//	identityConflict        whose data is this? until a person says so, nothing is touched
//	acceptRestored          a person has said so: restored claims take the place of those that they are copies of
//	replaceNonContributing  ended Pods, and outdated Pods that don't run: nobody misses them, so a corrected spec always
//	                        gets through; but a spec that has broken one member gets no second one
//	bootstrap               record, claims, seal, format; or adoption of claims that are there
//	recoverQuorum           a majority of the disks is gone, and a person has accepted what is lost: one log that is left
//	                        goes on alone
//	makeRoom                no majority has room on its disks: outdated followers without room go one by one, whatever
//	                        else waits for a commit
//	noQuorum                no leader that a majority confirms: what runs is left alone, what was lost stays lost
//	finishChange            an even number of voters is made odd, and nobody is restarted meanwhile
//	repair                  a voter that lost its disk gets a new one, and with it a new identity
//	shrink                  a voter that is one too many leaves before it would be restarted
//	invalidTemplate         the spec can't be rendered: what runs stays
//	rollout                 outdated members one by one: a canary observer, follower voters, one handoff, the old
//	                        leader, the other observers; while it waits for a person, changes of the voters pass it
//	changeVoters            as many voters as the spec asks for; a voter whose claim is being deleted is exchanged
//	voterLost               what the replacement of a lost disk waits for
//	cordonedNode            an outdated member that would find no node, so the roll has left it out
//	growing                 a volume that is to become larger
//	settle                  the last member that was replaced has to come back for good
//
// Before a contributing voter is removed, or leadership moved, every gate of gates.go must be open; what a gate says is
// the condition's message, so that user, log and test see the same words.
//
// Reading order: observation.go, action.go, plan.go, bootstrap.go, repair.go, full.go, rollout.go, gates.go, observers.go,
// votes.go, lost.go, recover.go, grow.go, members.go (who should exist, and how well they follow), faults.go (what members say of their own).
//
// Do not rely on this package: it may change with any release.
package plan
