package versions

import (
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/upgrade"
)

// This file reads a version as package upgrade needs it.

// read returns the description of the job that has recorded v.
func (v *Version) read() (*upgrade.Stored, error) {
	read := v.readDescription
	if v.Description == nil {
		read = v.convertSummaries
	}
	old, err := read()
	if err != nil {
		return nil, err
	}
	old.Program = v.Program
	old.Executable = identityOf(v.Program)
	old.Unknown.Digests = v.Program == ""
	return old, nil
}

func (v *Version) readDescription() (*upgrade.Stored, error) {
	old, err := v.Description.Read()
	if err != nil {
		return nil, err
	}
	if v.currentNames != nil {
		old = old.WithNames(v.currentNames)
	}
	for i := range old.Transforms {
		t := &old.Transforms[i]
		v.addSummaries(t)
		if stage := v.StageIndex(t.Name); stage >= 0 {
			header, err := blocks.ReadIdentity(v.Stages[stage].Identity)
			if err != nil {
				return nil, err
			}
			t.Alike = header.Alike
			t.HasSideInputs = header.HasSideInputs
		}
	}
	return old, nil
}

// convertSummaries reads the record of an earlier release.
func (v *Version) convertSummaries() (*upgrade.Stored, error) {
	old := &upgrade.Stored{Exists: true, TablesKeepDigests: true}
	old.Unknown = upgrade.Unknown{
		Graph:        true,
		Helpers:      v.Consumers == nil,
		Logic:        v.Program == "",
		Operators:    len(v.Queries) == 0,
		Feeds:        v.Consumers == nil,
		Descriptions: len(v.Places) == 0,
	}
	for _, name := range v.transformNames() {
		t, err := v.readTransform(name)
		if err != nil {
			return nil, err
		}
		old.Transforms = append(old.Transforms, t)
	}
	return old, nil
}

// transformNames returns the names of the stages in their order, followed by those of the other recorded transforms.
func (v *Version) transformNames() (names []string) {
	others := slices.AppendSeq(slices.Collect(maps.Keys(v.Places)), maps.Keys(v.Consumers))
	for _, s := range v.Stages {
		names = append(names, s.Name)
		others = append(others, strings.TrimSuffix(s.Name, SinkStageSuffix))
	}
	others = slices.DeleteFunc(others, func(name string) bool { return v.StageIndex(name) >= 0 })
	return append(names, upgrade.SortedSet(others)...)
}

func (v *Version) readTransform(name string) (t upgrade.Transform, err error) {
	if i := v.StageIndex(name); i >= 0 {
		t, err = blocks.ReadIdentity(v.Stages[i].Identity)
		if err != nil {
			return t, err
		}
		t.HasStage = true
	}
	t.Name = name
	t.Description = v.Places[name]
	v.addSummaries(&t)
	for _, feed := range t.Feeds {
		if feed.Combiner != nil {
			t.Marks = feed.Combiner
		}
	}

	if i := max(v.StageIndex(name), v.StageIndex(name+SinkStageSuffix)); i >= 0 {
		t.StageOrigins = map[int][]string{}
		for port := range v.Stages[i].Inputs {
			t.StageOrigins[port] = v.originsOfStage(i, port)
		}
	}
	if d, ok := v.Destinations[name]; ok {
		t.Destination = &upgrade.Destination{Location: d.Location, Server: d.Server, Key: d.Key}
	}
	if part, ok := v.Queries[name]; ok {
		part.AddTo(&t)
	}
	return t, nil
}
