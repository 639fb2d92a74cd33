package versions

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
)

// This file summarizes the inputs of consumers. Earlier releases store and compare these summaries in place of the description.

// An Input describes an input of a consumer: a stateful transform, a sink or another transform with external effects.
type Input struct {
	// Origins are the sorted names of the nearest upstream stages, other than those that only redistribute.
	Origins []string `json:"origins,omitempty"`
	// Combiner holds the type of the consumer's combiner, and Revisions the labels of [model.Revision] on the input's paths.
	Combiner  []string `json:"combiner,omitempty"`
	Revisions []string `json:"revisions,omitempty"`
	// SinkName is the name that the sink has of its own, if any.
	SinkName string `json:"sinkName,omitempty"`
	// Logic holds a digest of the SQL between each table and the input, by the table's name.
	Logic map[string]string `json:"logic,omitempty"`
}

// consumersOf returns the value of [Version.Consumers] for job.
func consumersOf(job *blocks.Job) map[string][]Input {
	all := map[string][]Input{}
	for _, in := range describe.Inputs(job.Plan.Pipeline) {
		x := Input{Origins: originsOf(in.Node.Inputs[in.Port]), Revisions: in.Labels(job.Plan.Pipeline), SinkName: sinkNameOf(in.Node)}
		x.Logic = blocks.LogicByTable(in.Node.Inputs[in.Port])
		if !in.Mirror {
			x.Combiner = lineage.Objects(lineage.FunctionMarks(in.Node))
		}
		all[in.Node.Name] = append(all[in.Node.Name], x)
	}
	return all
}

// originsOf returns the value of [Input.Origins] for a consumer of c.
func originsOf(c *model.Collection) (names []string) {
	n := c.Producer
	if n.Class != model.Fused && !engine.IsRedistributionOnly(n) {
		return []string{n.Name}
	}
	for _, in := range n.Inputs {
		names = append(names, originsOf(in)...)
	}
	return upgrade.SortedSet(names)
}

// originsOfStage is like originsOf, for an input of one of v's stages.
func (v *Version) originsOfStage(stage, port int) (names []string) {
	for _, feed := range v.Stages[stage].Feeds {
		name, ok := strings.CutPrefix(feed, fmt.Sprint(port, " "))
		if !ok {
			continue
		}
		var identity struct{ Kind string }
		if i := v.StageIndex(name); i >= 0 && json.Unmarshal(v.Stages[i].Identity, &identity) == nil && identity.Kind == compat.ReshuffleKind {
			names = append(names, v.originsOfStage(i, 0)...)
		} else {
			names = append(names, name)
		}
	}
	return upgrade.SortedSet(names)
}
