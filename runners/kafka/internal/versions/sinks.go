package versions

import (
	"reflect"
	"strings"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
)

// This file keeps the pending output of a sink from reaching another sink.

// sinkNamesOf returns the value of [Version.SinkNames] for p. A sink of sqlio has such a name.
func sinkNamesOf(p *model.Pipeline) map[string]string {
	names := map[string]string{}
	for _, n := range p.Nodes() {
		spec, isSink := n.Spec.(interface{ Writes() any })
		if !isSink {
			continue
		}
		if s, ok := spec.Writes().(interface{ SinkName() string }); ok && s.SinkName() != "" {
			names[n.Name] = s.SinkName()
		}
	}
	return names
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
