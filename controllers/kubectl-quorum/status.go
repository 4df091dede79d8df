package main

import (
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/quorum/cli/remote"
)

func newStatus(c *cluster) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status [NAME]",
		Short: "Show a quorum's members, its leader and any problems",
		Long: "Show the status that the operator last reported for a quorum: its members, " +
			"its leader and any problems.\nLag and readers can be up to a minute old.",
		Args: cobra.MaximumNArgs(1),
	}
	asJSON := remote.JSONFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		mq, err := c.quorum(cmd.Context(), args)
		if err != nil {
			return err
		}
		if asJSON() {
			return remote.PrintJSON(c.out, mq.Status)
		}
		return showStatus(c.out, mq)
	}
	return cmd
}

func showStatus(w io.Writer, mq *v1alpha1.MetadataQuorum) error {
	s := &mq.Status
	fmt.Fprintln(w, headline(mq))
	if l := s.Leader; l != nil {
		fmt.Fprintf(w, "Member %d leads epoch %d, and %d voters confirm it.", l.NodeID, l.Epoch, l.ConfirmedBy)
		if s.Quorum != nil {
			fmt.Fprintf(w, " The high watermark is %d.", s.Quorum.HighWatermark)
		}
		fmt.Fprintln(w)
	}
	showBackup(w, s, time.Now())
	if len(s.Members) > 0 {
		fmt.Fprintln(w)
		t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		fmt.Fprintln(t, "MEMBER\tROLE\tPOD\tNODE\tZONE\tREADY\tCAUGHT UP\tLAG\tREADERS\tMESSAGE")
		for _, m := range s.Members {
			role := string(m.Role)
			if s.Leader != nil && s.Leader.NodeID == m.NodeID {
				role = "Leader"
			}
			readers := "-"
			if m.Readers != nil {
				readers = fmt.Sprint(*m.Readers)
			}
			fmt.Fprintf(t, "%d\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", m.NodeID, role, orDash(m.Pod), orDash(m.Node), orDash(m.Zone),
				yesNo(m.Ready), yesNo(m.CaughtUp), offset(m.Lag), readers, m.Message)
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
	said := map[string]bool{}
	if ready := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionReady); ready != nil {
		said[ready.Message] = true // the headline already shows it
	}
	for _, c := range s.Conditions {
		normal := metav1.ConditionTrue
		switch c.Type {
		case v1alpha1.ConditionReconciling, v1alpha1.ConditionStalled, v1alpha1.ConditionPaused:
			normal = metav1.ConditionFalse
		}
		if c.Status != normal && !said[c.Message] {
			said[c.Message] = true
			fmt.Fprintf(w, "\n%s is %s: %s\n  %s\n", c.Type, c.Status, c.Reason, c.Message)
		}
	}
	return nil
}

// headline summarizes the quorum's last reported status in one line.
func headline(mq *v1alpha1.MetadataQuorum) string {
	ready := meta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionReady)
	switch {
	case ready == nil:
		return fmt.Sprintf("%s/%s: the operator has not reconciled it yet. Check that the operator is running: "+
			"kubectl get pods --all-namespaces --selector app.kubernetes.io/name=kraft-operator", mq.Namespace, mq.Name)
	case mq.Status.ObservedGeneration != mq.Generation:
		return fmt.Sprintf("%s/%s: the operator has not seen the newest spec yet; this status describes the previous one", mq.Namespace, mq.Name)
	case ready.Status == metav1.ConditionTrue:
		return fmt.Sprintf("%s/%s is ready: %s", mq.Namespace, mq.Name, ready.Message)
	}
	return fmt.Sprintf("%s/%s is not ready: %s: %s", mq.Namespace, mq.Name, ready.Reason, ready.Message)
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func offset(n int64) string {
	if n < 0 {
		return "-"
	}
	return fmt.Sprint(n)
}
