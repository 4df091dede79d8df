package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/shellquote"
)

// This file chooses the volumes to adopt. It does no I/O.
//
// The voter set changes by one voter at a time, so a majority of any earlier set includes a voter that knows the next one.
// A majority of the newest set that the volumes know therefore has every committed record, even if other volumes are missing.

// volume is what a PV holds. -o json prints it.
type volume struct {
	Name      string `json:"name"`
	ClusterID string `json:"clusterId,omitempty"` // "" if it is unreadable, or holds no member's directory
	voterKey
	Epoch   int32      `json:"epoch"`  // of the last record
	Offset  int64      `json:"offset"` // after the last record
	Topic   string     `json:"topic,omitempty"`
	Voters  []voterKey `json:"voters,omitempty"` // the newest voter set in its log
	Damaged bool       `json:"damaged"`
	Unread  bool       `json:"unread"`
	Adopted bool       `json:"adopted"`
	Note    string     `json:"note,omitempty"`
}

// voterKey identifies a member's disk.
type voterKey struct {
	NodeID      int32  `json:"nodeId"`
	DirectoryID string `json:"directoryId,omitempty"`
}

func (k voterKey) String() string { return fmt.Sprintf("%d@%s", k.NodeID, k.DirectoryID) }

// history is a voter set, with those of its volumes that were found.
type history struct {
	newest *volume // has the most up-to-date log, and so defines the voter set
	voters []*volume
}

// newestHistory splits the volumes of one cluster into the newest voter set and the rest.
func newestHistory(volumes []*volume) (h history, rest []*volume) {
	h.newest = slices.MaxFunc(volumes, func(a, b *volume) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Offset, b.Offset))
	})
	for _, v := range volumes {
		if slices.Contains(h.newest.Voters, v.voterKey) {
			h.voters = append(h.voters, v)
		} else if v != h.newest {
			rest = append(rest, v)
		}
	}
	return h, rest
}

func (h history) volumeOf(key voterKey) *volume {
	if i := slices.IndexFunc(h.voters, func(v *volume) bool { return v.voterKey == key }); i >= 0 {
		return h.voters[i]
	}
	return nil
}

// intact counts the voters that could elect a leader. A damaged one has to copy the log from that leader.
func (h history) intact() int {
	return len(slices.DeleteFunc(slices.Clone(h.voters), func(v *volume) bool { return v.Damaged }))
}

func (h history) hasMajority() bool { return h.intact() > len(h.newest.Voters)/2 }

// histories returns the newest voter set of each cluster that has records. It adds every older set that could elect its
// own leader, as the lost voters of a recovery can.
func histories(volumes []*volume) []history {
	var all []history
	for len(volumes) > 0 {
		id := volumes[0].ClusterID
		cluster := slices.DeleteFunc(slices.Clone(volumes), func(v *volume) bool { return v.ClusterID != id })
		volumes = slices.DeleteFunc(slices.Clone(volumes), func(v *volume) bool { return v.ClusterID == id })
		for first := true; len(cluster) > 0; first = false {
			var h history
			h, cluster = newestHistory(cluster)
			if h.newest.Offset > 0 && (first || h.hasMajority()) {
				all = append(all, h)
			}
		}
	}
	return all
}

// choose returns the one history to adopt, or an error that names the next command.
func (a *adoption) choose(spec *v1alpha1.MetadataQuorumSpec, volumes []*volume) (history, error) {
	readable := slices.DeleteFunc(slices.Clone(volumes), func(v *volume) bool { return v.Unread })
	if len(readable) == 0 {
		return history{}, errors.New("no volume could be read: fix the cause, and run this command again")
	}
	if len(readable) < len(volumes) {
		return history{}, fmt.Errorf("not all volumes could be read, and one of them may hold newer data: fix the cause and run this command again, "+
			"or leave them out with %s", a.command(names(readable)...))
	}
	wanted := slices.DeleteFunc(readable, func(v *volume) bool { return spec.ClusterID != nil && v.ClusterID != *spec.ClusterID })
	found := histories(wanted)
	switch {
	case len(found) == 0 && spec.ClusterID != nil:
		return history{}, fmt.Errorf("no volume holds records of cluster %s (spec.clusterID): name other volumes with %s", *spec.ClusterID, a.usage())
	case len(found) == 0:
		return history{}, fmt.Errorf("no volume holds records: name other volumes with %s", a.usage())
	case len(found) > 1:
		return history{}, a.severalHistories(found)
	}
	h := found[0]
	for _, v := range wanted {
		if v.ClusterID == h.newest.ClusterID && h.volumeOf(v.voterKey) == nil {
			v.Note = cmp.Or(v.Note, "not in the newest voter set")
		}
	}
	return h, a.check(spec, h)
}

func (a *adoption) severalHistories(found []history) error {
	var choices []string
	for _, h := range found {
		volumes := h.voters
		if !slices.Contains(volumes, h.newest) {
			volumes = append(slices.Clone(volumes), h.newest)
		}
		choices = append(choices, fmt.Sprintf("for cluster %s up to offset %d, run %s",
			shellquote.Word(h.newest.ClusterID), h.newest.Offset, a.command(names(volumes)...)))
	}
	return fmt.Errorf("the volumes hold %d histories, so choose one: %s", len(found), strings.Join(choices, "; "))
}

// check returns an error if the quorum could not start safely on the history's volumes.
func (a *adoption) check(spec *v1alpha1.MetadataQuorumSpec, h history) error {
	for _, v := range h.voters {
		if first := h.volumeOf(v.voterKey); first != v {
			others := slices.DeleteFunc(slices.Clone(h.voters), func(other *volume) bool { return other.voterKey == v.voterKey })
			return fmt.Errorf("PVs %s and %s are copies of one disk, and only the one that its voter used last is safe: add that one to %s",
				first.Name, v.Name, a.command(names(others)...))
		}
	}
	topic := v1alpha1.DefaultTopic
	if spec.Topic != nil {
		topic = *spec.Topic
	}
	switch size := len(h.newest.Voters); {
	case h.newest.Topic != topic:
		return fmt.Errorf("the volumes hold the topic %s, but spec.topic is %s and immutable: run %s, "+
			"apply the manifest with that topic, and run this command again",
			shellquote.Word(h.newest.Topic), topic, shellquote.Command("kubectl delete mq -n %s %s", a.namespace, a.name))
	case h.intact() == 0:
		return fmt.Errorf("none of the %d newest voters has an intact volume here: name other volumes with %s, or restore a backup", size, a.usage())
	case !h.hasMajority() && !a.withoutMajority:
		return fmt.Errorf("only %d of the %d newest voters have intact volumes here, which is no majority. If more volumes exist, name them all. "+
			"Otherwise restore a backup, or run %s and then a QuorumRecovery, which may lose records",
			h.intact(), size, a.command(append(names(h.voters), "--without-majority")...))
	}
	return nil
}

func names(volumes []*volume) []string {
	var all []string
	for _, v := range volumes {
		all = append(all, v.Name)
	}
	return all
}
