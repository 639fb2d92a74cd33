package kafka

import (
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

func TestHoldChainContinuesAtTheOwnerOfAKeyGroup(t *testing.T) {
	window := runners.Link{Kind: runners.WindowLink, Name: "totals", Stage: 2}
	report := func(worker string, cause runners.Link) workerReport {
		return workerReport{Report: runners.Report{Member: &runners.MemberReport{Name: worker}, Holds: []runners.Hold{{Name: "totals", Links: []runners.Link{window, cause}}}}}
	}
	remote := func(group int) runners.Link {
		return runners.Link{Kind: runners.MemberLink, Name: fmt.Sprint("sessions, key group ", group), Stage: 1}
	}
	workers := []runners.ApplicationWorker{{Name: "a", KeyGroups: []int{0}}, {Name: "b", KeyGroups: []int{1}}}
	for name, c := range map[string]struct {
		reports []workerReport
		want    []string
	}{
		"timer":        {[]workerReport{report("a", remote(1)), report("b", runners.Link{Kind: runners.TimerLink, Stage: 1})}, []string{"a window", "a member", "b timer"}},
		"silent owner": {[]workerReport{report("a", remote(1))}, []string{"a window", "a member"}},
		"no owner":     {[]workerReport{report("a", remote(2))}, []string{"a window", "a member"}},
		"cycle":        {[]workerReport{report("a", remote(1)), report("b", remote(0))}, []string{"a window", "a member", "b member"}},
	} {
		var got []string
		for _, l := range traceWatermarkHold("totals", workers, c.reports).Links {
			got = append(got, fmt.Sprint(l.Worker, " ", l.Kind))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestSourceLagIsSummedAndIdleWorkersDoNotHoldTheWatermark(t *testing.T) {
	report := func(lag int64, watermark model.Timestamp, splits ...runners.SplitReport) workerReport {
		return workerReport{Report: runners.Report{Sources: []runners.SourceReport{{Name: "in", Done: 10, Total: 10 + lag, Watermark: watermark, Splits: splits}}}}
	}
	active, idle := runners.SplitReport{}, runners.SplitReport{Idle: true}
	reports := []workerReport{report(0, model.MinTimestamp), report(0, 5, idle), report(0, model.MaxTimestamp), report(3, 20, active), report(4, 30, active)}
	if got := combineSourceReports(reports, 0); got.Lag != 7 || got.Watermark != 20 {
		t.Errorf("got %+v, want the lag 7 and the watermark 20", got)
	}
	if got := combineSourceReports(reports[:3], 0); got.Watermark != 5 {
		t.Errorf("without active splits, got %+v, want the watermark 5", got)
	}
}
