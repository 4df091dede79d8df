package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/state"
)

// updater is a client that changes account balances, each stored under one key, with conditional
// writes as client.Table does. It increments a balance, transfers between two, copies one to another,
// or overwrites one without a condition. It runs on the machine of an ordinary client.
type updater struct {
	*client
	parent *client // the updater stops when this client does
	// consistent is true if the values in the updater's view are a state that the log really had. It is false
	// during a read, which may stop in the middle of a compacted snapshot.
	consistent bool
	pending    *appendOp
}

// accounts is how many keys the updaters share.
const accounts = 3

// update is one transaction of an updater: the values that it read and wrote, by account. Each value
// is a balance followed by a suffix that makes the value unique.
type update struct {
	since         int64
	reads, writes [accounts]*string // an entry is nil if that account was not read, or not written
	uncertain     bool              // an attempt to send it failed in a way that may still let it commit
	rejected      bool              // it was definitely rejected, so it must never be committed
	returned      time.Duration     // when it was acknowledged; 0: never
}

func account(i int) string { return fmt.Sprint("a", i) }

func newUpdater(parent *client) *updater {
	u := &updater{client: newClient(parent.w, parent.id), parent: parent}
	u.prefixes = append(u.prefixes, "a")
	u.dice = newDice(u.w.plan.seed, fmt.Sprintf("updater %d", u.id))
	u.leader, u.asked = newSearch(u.client, parent.leader.at), newSearch(u.client, parent.leader.at)
	return u
}

func (u *updater) nextOperation() {
	u.closed = u.parent.closed
	if u.closed || u.next >= u.w.plan.operations {
		return
	}
	switch {
	case u.pending != nil || u.reading != nil:
	case u.producer < 0:
		u.askID()
	case u.consistent && u.dice.chance(0.3):
		u.begin() // use a stale view, so that only the leader's check protects the update
	default:
		u.consistent = false
		u.beginRead()
		u.reading.done = func() {
			u.consistent = true
			u.begin()
		}
	}
	u.w.in(u.dice.about(u.w.plan.think), u.nextOperation)
}

// begin decides on a transaction and sends it.
func (u *updater) begin() {
	tx := &update{since: u.position}
	op := &appendOp{client: u.id, number: u.next, sequence: u.sequence, called: u.w.now, update: tx}
	read := func(i int) int {
		tx.reads[i] = new(u.view[account(i)])
		balance, _, _ := strings.Cut(*tx.reads[i], " ")
		n, _ := strconv.Atoi(balance) // an absent account is 0
		return n
	}
	write := func(i, balance int) { tx.writes[i] = new(fmt.Sprintf("%d u%d.%d.%d", balance, u.id, u.next, i)) }
	from := u.dice.IntN(accounts)
	to := (from + 1) % accounts
	switch u.dice.IntN(6) {
	case 0:
		write(from, 0)
	case 1:
		write(to, read(from))
	case 2, 3:
		write(from, read(from)-1)
		write(to, read(to)+1)
	default:
		write(from, read(from)+1)
	}
	u.build(op)
	u.next++
	u.pending = op
	u.w.history.updates = append(u.w.history.updates, op)
	u.send(op)
}

func (u *updater) build(op *appendOp) {
	tx, now := op.update, 1_700_000_000_000+u.w.now.Milliseconds()
	var headers []record.RecordHeader
	if tx.reads != [accounts]*string{} {
		headers = append(headers, record.RecordHeader{Key: record.IfUnchangedSince, Value: strconv.AppendInt(nil, tx.since, 10)})
	}
	for i := range accounts {
		if tx.reads[i] != nil && tx.writes[i] == nil {
			headers = append(headers, record.RecordHeader{Key: record.AlsoUnchanged, Value: []byte(account(i))})
		}
	}
	b := record.NewBuilder(now, oneOf(u.dice, record.None, record.Snappy)).Producer(u.producer, 0, u.sequence)
	for i, value := range tx.writes {
		if value != nil {
			op.keys, op.values = append(op.keys, account(i)), append(op.values, *value)
			b.Append(now, []byte(account(i)), []byte(*value), headers...)
		}
	}
	var err error
	if op.raw, err = b.Build(0, 0); err != nil {
		panic(err)
	}
}

func (u *updater) send(op *appendOp) {
	batch, err := replica.CheckProduce(slices.Clone(op.raw), record.Keyed, record.MaxSize, state.RepeatableHash)
	if err != nil {
		panic(err)
	}
	call := clientCall{
		what: fmt.Sprintf("update %d of %v since %d", op.number, op.keys, op.update.since), operation: op, sent: u.w.now,
		event: func(id raft.RequestID) replica.Event {
			return replica.Produce{ID: id, Batch: batch, Timeout: time.Second}
		},
	}
	u.leader.call(call, func(answer any) { u.finish(op, answer) })
}

func (u *updater) finish(op *appendOp, answer any) {
	r, responded := answer.(replica.ProduceResult)
	switch tx := op.update; {
	case responded && r.Error == raft.NoError:
		tx.returned, u.pending = u.w.now, nil
		u.sequence += int32(len(op.keys))
		u.w.counts.updated++
	case responded && r.Error == record.ConditionFailed:
		tx.rejected, u.pending = !tx.uncertain, nil
		if tx.uncertain {
			// Get a new producer id. The earlier attempt may have been appended, and the next batch has the same
			// sequence number, so the leader could mistake it for a retry.
			u.producer = -1
		}
		u.w.counts.conflicts++
	case !u.parent.closed:
		tx.uncertain = true
		if responded {
			u.leader.redirect(&r.Header)
		} else {
			u.leader.redirect(nil)
		}
		u.w.in(u.pause(), func() { u.send(op) })
	}
}

// conditionsHold checks a batch that is being committed against the committed records before it.
func (o *oracle) conditionsHold(b *batch) {
	conditions, _ := record.Conditions(record.Batch{Header: b.Header, Raw: b.raw})
	for _, c := range conditions {
		if at := o.newestBelow(string(c.Key), b.base); at >= c.Since {
			o.w.violate("ConditionHolds", "%s needs %s unchanged since offset %d, but it changed at %d", b.where(), c.Key, c.Since, at)
		}
	}
}

// checkRejection checks a member's response that a condition has failed.
func (o *oracle) checkRejection(m *member, call clientCall, op *appendOp) {
	if p, committed := o.values[op.values[0]]; committed && p.at < call.sent {
		o.w.violate("RejectedForCause", "node %d rejects %s, which was committed at offset %d before it was sent again", m.id, call.what, p.offset)
	}
	// The leader tracks writes by a hash of the key, and hashes may collide. So a record of any key at or
	// after the client's read position justifies the rejection. A rejection without such a record is
	// wrong, because the client's retries could never succeed.
	later := func(b *batch) bool { return !b.IsControl() && b.last >= op.update.since }
	if !slices.ContainsFunc(m.disk.log.batches, later) && !slices.ContainsFunc(o.committed, later) && m.replica.Counts().Proposals == 0 {
		o.w.violate("RejectedForCause", "node %d rejects %s, but has no record from there on", m.id, call.what)
	}
}

// accountsModel is the specification against which Porcupine checks the updaters' transactions for
// linearizability: a transaction is legal if it has read the current values.
var accountsModel = porcupine.Model{
	Init: func() any { return [accounts]string{} },
	Step: func(state, input, _ any) (bool, any) {
		values, tx := state.([accounts]string), input.(*update)
		for i, read := range tx.reads {
			if read != nil && *read != values[i] {
				return false, state
			}
		}
		for i, written := range tx.writes {
			if written != nil {
				values[i] = *written
			}
		}
		return true, values
	},
}

// checkUpdates searches for an order of the committed transactions in which each has read the current values.
func (h *history) checkUpdates(w *world) {
	var operations []porcupine.Operation
	for _, op := range h.updates {
		p, committed := w.oracle.values[op.values[0]]
		if committed && op.update.rejected {
			w.violate("RejectedForCause", "update %d of client %d was rejected, and is committed at offset %d", op.number, op.client, p.offset)
		}
		if committed {
			operations = append(operations, porcupine.Operation{
				ClientId: op.client, Input: op.update, Call: int64(op.called), Return: int64(max(p.at, op.update.returned)),
			})
		}
	}
	switch checkLinearizable(accountsModel, operations, maxCheckSteps) {
	case porcupine.Illegal:
		w.violate("Linearizable", "no order of the %d committed updates explains what they have read", len(operations))
	case porcupine.Unknown:
		w.counts.unknown++
	case porcupine.Ok:
	}
}
