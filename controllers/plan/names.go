package plan

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"
)

// IdentityName returns the name of the ConfigMap that holds the identity record.
func IdentityName(quorum string) string { return quorum + "-identity" }

// PodName returns the name of a member's Pod, which is also its host name.
func PodName(quorum string, nodeID int32) string { return fmt.Sprintf("%s-%d", quorum, nodeID) }

// podName is how messages name a member, whether or not its Pod exists.
func (o Observation) podName(nodeID int32) string { return PodName(o.Want.Name, nodeID) }

// FormatPodName returns the name of the Pod that formats a member's PVC.
func FormatPodName(quorum string, nodeID int32) string {
	return fmt.Sprintf("%s-%d-format", quorum, nodeID)
}

// RecoverPodName returns the name of the one-shot Pod that runs `quorum recover` on a member's PVC.
func RecoverPodName(quorum string, nodeID int32) string {
	return fmt.Sprintf("%s-%d-recover", quorum, nodeID)
}

// claimName returns the name of a member's count-th PVC. It is deterministic, so that a reconcile
// repeated on stale state does not create a second PVC.
func claimName(quorum string, uid types.UID, nodeID int32, count int) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/claim/%d/%d", uid, nodeID, count))
	return fmt.Sprintf("%s-%d-%s", quorum, nodeID, hex.EncodeToString(sum[:4]))
}

// deriveUUID derives a cluster or directory ID in Kafka's format from the resource's UID, so that a
// repeated reconcile gets the same ID. Like Kafka, it skips IDs that begin with '-', which command
// lines would read as options.
func deriveUUID(uid types.UID, what string) string {
	for try := 0; ; try++ {
		sum := sha256.Sum256(fmt.Appendf(nil, "%s/%s/%d", uid, what, try))
		id := sum[:16]
		id[6] = id[6]&0x0f | 0x40 // set the version (4) and variant bits of a UUID, as in RFC 9562
		id[8] = id[8]&0x3f | 0x80
		if s := base64.RawURLEncoding.EncodeToString(id); !strings.HasPrefix(s, "-") {
			return s
		}
	}
}

// list joins the first few names for a message. It gives each once, although several members may wait for the same thing.
func list(all []string) string {
	const most = 5

	var names []string
	for _, name := range all {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}

	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}
