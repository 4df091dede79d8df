package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// QuorumRecovery recovers a quorum after a majority of its voters has permanently lost their disks.
// The operator first reports a verdict: which member's log it would keep, and what would be lost. It
// changes nothing until you accept that verdict.
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:path=quorumrecoveries,singular=quorumrecovery,shortName=mqr,categories=kraft
// +kubebuilder:printcolumn:name="Quorum",type=string,JSONPath=`.spec.quorumName`
// +kubebuilder:printcolumn:name="Complete",type=string,JSONPath=`.status.conditions[?(@.type=="Complete")].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=="Complete")].reason`,description="Reason of the Complete condition; kubectl describe shows its message"
// +kubebuilder:printcolumn:name="Verdict",type=string,JSONPath=`.status.verdict.id`,description="ID of the verdict, for spec.acceptedVerdict"
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
type QuorumRecovery struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Spec names the quorum and the accepted verdict.
	// +required
	Spec QuorumRecoverySpec `json:"spec"`
	// Status holds the verdict and the progress of the recovery. Only the operator writes it.
	// +optional
	Status QuorumRecoveryStatus `json:"status,omitempty"`
}

// QuorumRecoveryList is a list of QuorumRecovery.
//
// +kubebuilder:object:root=true
type QuorumRecoveryList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []QuorumRecovery `json:"items"`
}

// QuorumRecoverySpec names the quorum and the accepted verdict.
type QuorumRecoverySpec struct {
	// QuorumName is the name of the MetadataQuorum to recover, in the same namespace. Immutable.
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=40
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="spec.quorumName is immutable: create another QuorumRecovery for the other quorum"
	QuorumName string `json:"quorumName"`
	// AcceptedVerdict starts the recovery if it equals status.verdict.id. Set it after you have read the
	// verdict and made sure that the lost voters cannot start again. A change has no effect once the
	// recovery has started.
	// +optional
	// +kubebuilder:validation:MaxLength=80
	AcceptedVerdict *string `json:"acceptedVerdict,omitempty"`
}

// QuorumRecoveryStatus holds the verdict and the progress of the recovery.
type QuorumRecoveryStatus struct {
	// Conditions holds the condition Complete. It is True when the quorum is running again. Until then its
	// reason says what the recovery is waiting for.
	// +optional
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
	// Verdict says what a recovery would keep and lose now. It is absent while that is unknown.
	// +optional
	Verdict *Verdict `json:"verdict,omitempty"`
}

// Verdict says what a recovery would keep and lose.
type Verdict struct {
	// ID identifies the log that is kept and its end, as DIRECTORY-ID:EPOCH:OFFSET. Copy it to
	// spec.acceptedVerdict.
	ID string `json:"id"`
	// NodeID is the member whose log is kept.
	NodeID int32 `json:"nodeID"`
	// Claim is the PVC that holds that log.
	Claim string `json:"claim"`
	// Epoch is the epoch of that log's last record.
	Epoch int32 `json:"epoch"`
	// LogEndOffset is the end of that log. All records before this offset are kept.
	LogEndOffset int64 `json:"logEndOffset"`
	// LostVoters lists the voters whose disks are lost. Records that only they stored are lost.
	LostVoters []int32 `json:"lostVoters"`
	// LostAtLeast is the number of committed offsets that are known to be lost. Even if it is 0, the
	// newest records may be lost.
	LostAtLeast int64 `json:"lostAtLeast"`
}

// ConditionComplete of a QuorumRecovery means that the quorum is running on the log that was kept.
const ConditionComplete = "Complete"

// Reasons of ConditionComplete.
const (
	// ReasonRecovered: the quorum is running again.
	ReasonRecovered = "Recovered"
	// ReasonRecovering: the accepted recovery is in progress. The MetadataQuorum reports this reason too.
	ReasonRecovering = "Recovering"
	// ReasonNotAccepted: the verdict has not been accepted yet.
	ReasonNotAccepted = "NotAccepted"
	// ReasonNoVerdict: there is no verdict. The message says why.
	ReasonNoVerdict = "NoVerdict"
	// ReasonNotNeeded: a majority of the voters still have their disks.
	ReasonNotNeeded = "NotNeeded"
)
