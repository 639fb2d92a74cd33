package versions

import (
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// This file keeps the pending output of a sink from reaching another sink.

func isSink(n *model.Node) bool {
	_, ok := n.Spec.(engine.SinkSpec)
	return ok
}

// sinkNameOf returns the name that a sink has of its own, as a sink of sqlio does, or "".
func sinkNameOf(n *model.Node) string {
	if spec, ok := n.Spec.(interface{ Writes() any }); ok {
		if s, ok := spec.Writes().(interface{ SinkName() string }); ok {
			return s.SinkName()
		}
	}
	return ""
}

// isOtherSink reports whether n is another sink than the one that v has under a name, and not the same sink at a new
// location.
func (v *Version) isOtherSink(name string, n *model.Node) bool {
	if list := v.Consumers[name]; list != nil {
		if before := list[0].SinkName; before != "" {
			return before != sinkNameOf(n)
		}
	}
	return sinkNameOf(n) != "" && v.Places[name] != "" && v.Places[name] != engine.Describe(n)
}

// matchUnnamedSinks updates the current names of v's unnamed sinks. It identifies a sink by its destination, and a
// ForEach or Print by its input.
func (v Version) matchUnnamedSinks(now map[string]string, p *model.Pipeline) {
	v.renameConsumers(now)
	hasDestination := func(name string, n *model.Node) bool {
		return v.Places[name] != "" && v.Places[name] == engine.Describe(n)
	}
	hasInput := func(name string, n *model.Node) bool {
		return !isSink(n) && v.Consumers[name] != nil && slices.Equal(v.Consumers[name][0].Origins, originsOf(n.Inputs[0]))
	}
	lineage.MatchUnnamedSinks(now, p, v.isOtherSink, hasDestination, hasInput)
}

// checkRenumberedSinks rejects sinks that have exchanged their numbers if elements may be in flight to them. A block
// identifies its stage by a fingerprint and an index, so it follows a rename only if the fingerprint changes. The last
// argument has the current names.
func checkRenumberedSinks(job *blocks.Job, last, v *Version) (changes []runners.PlanChange) {
	if v.Fingerprint != last.Fingerprint {
		return nil
	}
	for i, s := range job.Plan.Stages { // equal fingerprints imply equal stage indexes
		to := last.Stages[i].Name
		_, isSharded := job.OriginalNames[s.Head.Name]
		isLocal := strings.HasSuffix(s.Head.Name, SinkStageSuffix) && !isSharded
		if j := v.StageIndex(to); to != s.Head.Name && !(isLocal && (j < 0 || reflect.DeepEqual(v.Stages[i].Inputs, v.Stages[j].Inputs))) {
			changes = append(changes, runners.PlanChange{Verdict: runners.Refused, What: "sink", Name: s.Head.Name, Site: s.Head.Site.String(), Details: []string{
				`elements for the former sink in this position may be in flight; name the sinks (model.Name), and give each existing one its former name, as in model.FormerName("Write#2")`,
			}})
		}
	}
	return changes
}
