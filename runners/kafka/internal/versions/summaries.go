package versions

import (
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/upgrade"
)

// This file reads a version that has summaries in place of a description. Any of them may be missing.

// summaries are stored only in a version without a description. Their keys are the names of transforms.
type summaries struct {
	// Places has the location of each source and sink, and Destinations that of each mirror. They are derived from the
	// description if there is one.
	Places       map[string]string      `json:"places,omitempty"`
	Destinations map[string]Destination `json:"destinations,omitempty"`
	// Consumers has the inputs of each consumer.
	Consumers map[string][]consumerInput  `json:"consumers,omitempty"`
	Queries   map[string]blocks.QueryPart `json:"queries,omitempty"`
}

type consumerInput struct {
	SinkName string `json:"sinkName,omitempty"`
}

// deriveSummaries sets SinkNames, Places and Destinations, whichever form v has.
func (v *Version) deriveSummaries() error {
	for name, inputs := range v.Consumers {
		if len(inputs) == 0 || inputs[0].SinkName == "" {
			continue
		}
		if v.SinkNames == nil {
			v.SinkNames = map[string]string{}
		}
		v.SinkNames[name] = inputs[0].SinkName
	}
	if v.Description == nil {
		return nil
	}

	described, err := v.Description.Read()
	if err != nil {
		return err
	}
	v.summaries = summaries{Places: map[string]string{}, Destinations: map[string]Destination{}}
	for _, t := range described.Transforms {
		if t.Description != "" {
			v.Places[t.Name] = t.Description
		}
		if t.Destination != nil {
			v.Destinations[t.Name] = destinationOf(t.Destination)
		}
	}
	return nil
}

// readSummaries returns the stages of v, followed by the other transforms that it names.
func (v *Version) readSummaries(job *upgrade.Job) (*upgrade.Stored, error) {
	current := map[string]*upgrade.Operator{}
	for _, n := range job.Nodes {
		current[n.Name] = n.SQL
	}
	old := &upgrade.Stored{Exists: true, TablesKeepDigests: true, HasOnlyStages: true}
	for _, name := range v.transformNames() {
		var t upgrade.Transform
		if i := v.StageIndex(name); i >= 0 {
			var err error
			t, err = blocks.ReadIdentity(v.Stages[i].Identity)
			if err != nil {
				return nil, err
			}
			t.HasStage = true
		}
		t.Name = name
		t.Description = v.Places[name]
		v.addSinkNames(&t)
		if d, ok := v.Destinations[name]; ok {
			t.Destination = &upgrade.Destination{Location: d.Location, Server: d.Server, Key: d.Key}
		}
		if part, ok := v.Queries[name]; ok {
			t.SQL = part.Operator(current[name])
		}
		old.Transforms = append(old.Transforms, t)
	}
	return old, nil
}

func (v *Version) transformNames() (names []string) {
	others := slices.AppendSeq(slices.Collect(maps.Keys(v.Places)), maps.Keys(v.Consumers))
	for _, s := range v.Stages {
		names = append(names, s.Name)
		others = append(others, strings.TrimSuffix(s.Name, SinkStageSuffix))
	}
	others = slices.DeleteFunc(others, func(name string) bool { return v.StageIndex(name) >= 0 })
	return append(names, upgrade.SortedSet(others)...)
}

// hadConsumer reports whether the job of v had a consumer without a stage. One that would leave no trace in v, such as a
// ForEach, is assumed to have existed.
func (v *Version) hadConsumer(n *upgrade.Node) bool {
	if v.Consumers != nil {
		return v.Consumers[n.Name] != nil
	}

	// Only a sink that would miss the rows of a table is worth the risk that it had no location then.
	hasTrace := n.IsSink && n.Description != "" && n.Inputs[0].Retracts && len(v.Places) > 0
	return !hasTrace || v.Places[n.Name] != "" || v.StageIndex(n.Name+SinkStageSuffix) >= 0
}

// hasOtherSources reports whether an input of a stage derives from other sources than it did in last. The stages in between
// are ignored, because the library may have added some.
func (v *Version) hasOtherSources(stage string, last *Version) bool {
	if last.StageIndex(stage) < 0 {
		return false
	}
	return !slices.Equal(v.sourcesOf(stage, last), last.sourcesOf(stage, v))
}

// sourcesOf returns the port and the name of each source that is upstream of a stage, and that both versions have.
func (v *Version) sourcesOf(stage string, other *Version) (sources []string) {
	seen := map[string]bool{}
	var visit func(port, name string)
	visit = func(port, name string) {
		i := v.StageIndex(name)
		if i < 0 || seen[port+" "+name] {
			return
		}
		seen[port+" "+name] = true
		if len(v.Stages[i].Feeds) == 0 && other.StageIndex(name) >= 0 {
			sources = append(sources, port+" "+name)
		}
		for _, feed := range v.Stages[i].Feeds {
			_, from, _ := strings.Cut(feed, " ")
			visit(port, from)
		}
	}
	for _, feed := range v.Stages[v.StageIndex(stage)].Feeds {
		port, from, _ := strings.Cut(feed, " ")
		visit(port, from)
	}
	return upgrade.SortedSet(sources)
}
