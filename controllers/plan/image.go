package plan

import (
	"slices"
	"time"
)

// This file keeps the image of the stable revision on the PVCs, which are all that remains of a deleted quorum. See ADR 54.

// ImageRecord is a PVC's record of the stable revision's image. The zero value means that it has none.
type ImageRecord struct {
	Image string
	At    time.Time // when the operator first recorded it, in whole seconds; it only orders the records
}

// RecordedImage returns the newest record on the quorum's PVCs. It does not need the identity record.
func RecordedImage(o Observation) ImageRecord {
	var clusterID string
	if o.Identity != nil {
		clusterID = o.Identity.ClusterID
	} else if i := slices.IndexFunc(o.Claims, func(c Claim) bool { return !c.Parked }); i >= 0 {
		clusterID = o.Claims[i].ClusterID
	}
	var newest ImageRecord
	for _, c := range o.Claims {
		if c.ClusterID == clusterID && c.StableImage.At.After(newest.At) {
			newest = c.StableImage
		}
	}
	return newest
}

// ImageRecordForNewClaim returns the record that a new PVC gets, so that it needs no second write.
func ImageRecordForNewClaim(o Observation) ImageRecord {
	if NeverStarted(o) {
		return o.imageRecord(o.Want.Image)
	}
	return RecordedImage(o)
}

// imageRecord returns the newest record if that has the image, and otherwise a newer one, even if the clock was set back.
func (o Observation) imageRecord(image string) ImageRecord {
	newest := RecordedImage(o)
	if newest.Image == image {
		return newest
	}
	at := o.Now.Truncate(time.Second)
	if !at.After(newest.At) {
		at = newest.At.Add(time.Second)
	}
	return ImageRecord{Image: image, At: at}
}

// recordImage writes the stable revision's image to the PVCs in use. It skips pending ones, because a write would make
// their deletion fail (discard.go).
func recordImage(o Observation) []Action {
	if o.StableImage == "" || o.Identity == nil {
		return nil
	}
	record := o.imageRecord(o.StableImage)
	var acts []Action
	for _, c := range o.Claims {
		inUse := !c.Parked && !c.Deleting && !c.Pending
		current := c.StableImage.Image == record.Image && c.StableImage.At.Equal(record.At)
		if inUse && !current {
			acts = append(acts, RecordImage{Claim: c.Name, UID: c.UID, Record: record})
		}
	}
	if len(acts) > 0 && (conflictOfIdentity(o) != "" || firstDoubt(&o) != "") {
		return nil
	}
	return acts
}
