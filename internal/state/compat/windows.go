package compat

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
)

// This file determines which windows stay expired, withheld or due after an upgrade.

// recordExpiredWindows records the windows that expired before the allowed lateness was increased.
func (f *RestorePlan) recordExpiredWindows(pl *plan.Plan) {
	for i := range f.Transforms {
		now := &f.Transforms[i]
		saved := f.transform(now.Name)
		if saved == nil || saved.Windows == "" {
			continue
		}
		now.ExpiredUntil = saved.ExpiredUntil
		s := slices.IndexFunc(pl.Stages, func(s *plan.Stage) bool { return s.Head.Name == now.Name })
		if s >= 0 && now.Lateness > saved.Lateness {
			now.ExpiredUntil = max(now.ExpiredUntil, f.stageProgress[pl.Stages[s]].HighestWatermark().Add(-saved.Lateness))
		}
	}
}

// ExpiredUntil returns the end of the last window that n expired before its allowed lateness was increased.
func (f *RestorePlan) ExpiredUntil(n *model.Node) model.Timestamp {
	if f == nil {
		return model.MinTimestamp
	}
	return findTransform(f.Transforms, n.Name).ExpiredUntil
}

// DueTimesChanged reports whether the trigger or allowed lateness has changed for the transform that owns the named
// state. Such a change affects the times at which the state's windows fire and expire.
func (f *RestorePlan) DueTimesChanged(cell string) bool {
	name := upgrade.TransformOf(cell)
	saved := f.transform(name)
	if saved == nil {
		return false
	}
	now := findTransform(f.Transforms, name)
	return now != nil && (now.Lateness != saved.Lateness || now.Trigger != saved.Trigger)
}

// WithheldUntil returns the start of the last window whose results n must not emit, or MinTimestamp.
func (f *RestorePlan) WithheldUntil(n *model.Node) model.Timestamp {
	if p := f.Transforms[n.ID].Partial; p != nil && p.Withhold && !describe.IsGlobal(n.Inputs[0]) {
		return model.Timestamp(p.Until)
	}
	return model.MinTimestamp
}
