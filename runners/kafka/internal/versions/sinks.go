package versions

import (
	"reflect"
	"strings"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
)

// This file keeps the pending output of a sink from reaching another sink.

// sinkNameOf returns the name that a sink has of its own, as a sink of sqlio does, or "".
func sinkNameOf(n *model.Node) string {
	if spec, ok := n.Spec.(interface{ Writes() any }); ok {
		if s, ok := spec.Writes().(interface{ SinkName() string }); ok {
			return s.SinkName()
		}
	}
	return ""
}

// isMisrouted reports whether a stage may receive elements for another sink, because the two have exchanged their numbers.
// A block identifies its stage by a fingerprint and an index, so it follows a rename only if the fingerprint changes. The
// version last has the current names.
func isMisrouted(job *blocks.Job, s *plan.Stage, last, v *Version) bool {
	// Equal fingerprints imply equal stage indexes.
	if v.Fingerprint != last.Fingerprint || last.Stages[s.ID].Name == s.Head.Name {
		return false
	}
	_, isSharded := job.OriginalNames[s.Head.Name]
	isLocal := strings.HasSuffix(s.Head.Name, SinkStageSuffix) && !isSharded
	to := v.StageIndex(last.Stages[s.ID].Name)
	return !isLocal || to >= 0 && !reflect.DeepEqual(v.Stages[s.ID].Inputs, v.Stages[to].Inputs)
}
