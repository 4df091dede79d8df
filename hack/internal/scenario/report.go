package scenario

import (
	"fmt"
	"text/tabwriter"
	"time"
)

// Row is a line of the table at the end.
type Row struct {
	Name   string
	Took   time.Duration
	Gap    time.Duration // the longest time without an acknowledged append; 0 before the client started
	ReadAt string        // which members served the readers
	Result string
}

// Summary prints the table and the last line. It fails if a count is wrong.
func (r *Run) Summary(title string) error {
	r.Printf("== all %d steps, %s", len(r.Rows), Seconds(time.Since(r.started)))
	w := tabwriter.NewWriter(r.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nSTEP\tTOOK\tLONGEST GAP\tREADERS SERVED BY\tSEEN")
	for _, row := range r.Rows {
		gap := "-"
		if row.Gap > 0 {
			gap = fmt.Sprintf("%d ms", row.Gap.Milliseconds())
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", row.Name, Seconds(row.Took), gap, row.ReadAt, row.Result)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if r.Legend != "" {
		fmt.Fprintf(r.Out, "\n%s\n", r.Legend)
	}
	for _, handoff := range r.Handoffs {
		fmt.Fprintf(r.Out, "\nIn the rolling update, %s.\n", handoff)
	}

	v, outcome := r.Verdict, "passed"
	var err error
	if !v.Good() || r.RollElections != r.Rolls {
		outcome = "FAILED"
		err = fmt.Errorf("%s FAILED: %s; %d elections in %d rolls", title, v, r.RollElections, r.Rolls)
	}
	fmt.Fprintf(r.Out, "\n%s %s: voters=%d observers=%d appended=%d lost=%d duplicated=%d rolls=%d rollElections=%d longestRollGapMs=%d\n",
		title, outcome, r.Voters, r.Observers, v.Appended, v.Lost, v.Duplicated, r.Rolls, r.RollElections, r.LongestRollGap.Milliseconds())
	return err
}

func Seconds(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }
