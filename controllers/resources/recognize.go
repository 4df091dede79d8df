package resources

import (
	"regexp"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// This file tells the operator's objects from users' copies of them. See ADR 65.

// objectNames lists what the operator creates, except PVCs. It must keep fitting the objects of
// every release.
var objectNames = []struct {
	kind      plan.Kind
	suffix    *regexp.Regexp // the name after that of the quorum
	component string         // the value of the component label, or "" if the operator sets none
}{
	{kind: plan.KindPod, suffix: suffixPattern(nodeIDPattern), component: componentMember},
	{kind: plan.KindPod, suffix: suffixPattern(nodeIDPattern + "-(format|recover)"), component: componentFormat},
	{kind: plan.KindPod, suffix: suffixPattern("backup"), component: componentBackup},
	{kind: plan.KindService, suffix: suffixPattern("peers|bootstrap")},
	{kind: plan.KindService, suffix: suffixPattern(nodeIDPattern), component: componentAddress},
	{kind: plan.KindService, suffix: suffixPattern(externalPattern), component: externalName},
	{kind: TLSRoute, suffix: suffixPattern(externalPattern), component: externalName},
	{kind: TCPRoute, suffix: suffixPattern(externalPattern), component: externalName},
	{kind: plan.KindServiceAccount, suffix: suffixPattern("member|backup|restore")},
	{kind: plan.KindBudget, suffix: suffixPattern("voters|observers")},
	{kind: plan.KindControllerRevision, suffix: suffixPattern(revisionPattern)},
	{kind: plan.KindConfigMap, suffix: suffixPattern("identity|" + revisionPattern)},
	{kind: "Secret", suffix: suffixPattern("authority|user-.+|member-" + nodeIDPattern)},
}

const (
	nodeIDPattern   = "(0|[1-9][0-9]{0,8})"
	externalPattern = "external-(bootstrap|" + nodeIDPattern + ")"
	revisionPattern = "[0-9a-f]{10}"
)

func suffixPattern(pattern string) *regexp.Regexp { return regexp.MustCompile("^-(" + pattern + ")$") }

// Recognize reports whether the operator gives this name to objects of this kind, and whether the
// object also has the labels that go with the name.
//
// A PVC may have any name, because a copy that holds the quorum's data must never be ignored.
func Recognize(mq *v1alpha1.MetadataQuorum, kind plan.Kind, o metav1.Object) (nameFits, labelsFit bool) {
	labels := o.GetLabels()
	if kind == plan.KindClaim {
		return true, labels[v1alpha1.LabelQuorum] == mq.Name && mayHoldData(mq, o)
	}

	suffix, prefixed := strings.CutPrefix(o.GetName(), mq.Name)
	for _, row := range objectNames {
		if !prefixed || row.kind != kind || !row.suffix.MatchString(suffix) {
			continue
		}
		id, hasID := NodeID(labels) // a terminating Pod may lack it
		idFits := !hasID || id == nodeIDIn(mq, o.GetName())
		return true, Labelled(mq, o) && ownComponent(labels) == row.component && idFits
	}
	return false, false
}

// ownComponent returns the component label, or "" if its value is not one of the operator's.
func ownComponent(labels map[string]string) string {
	for _, row := range objectNames {
		if row.component == labels[componentLabel] {
			return row.component
		}
	}
	return ""
}

func mayHoldData(mq *v1alpha1.MetadataQuorum, claim metav1.Object) bool {
	_, hasNodeID := claim.GetLabels()[v1alpha1.LabelNodeID]
	annotations := claim.GetAnnotations()
	hasIdentity := annotations[v1alpha1.AnnotationClusterID] != "" || annotations[v1alpha1.AnnotationInitialVoters] != "" ||
		annotations[v1alpha1.AnnotationDirectoryID] != "" || annotations[v1alpha1.AnnotationFormatted] != ""
	return hasNodeID || hasIdentity || IsClaimName(mq.Name, claim.GetName())
}
