package versions

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/upgrade"
)

// This file applies the renames declared with model.FormerName, and the new numbers of unnamed sinks.

// SinkStageSuffix is the name suffix of the stage that buffers a sink's elements.
const SinkStageSuffix = "/Reshuffle"

// withCurrentNames returns v with the current names in job, and the map of renamed stages, which is nil if there are none.
func (v Version) withCurrentNames(job *blocks.Job, described *upgrade.Job) (_ *Version, stages map[string]string, err error) {
	old, err := v.read(described)
	if err != nil {
		return nil, nil, err
	}
	now := upgrade.Match(old, described, capabilities(compat.Options{})).Names
	if !v.NamesSinks && len(job.OriginalNames) > 0 { // a numbered stage could not follow its sink
		for name := range now {
			now[name] = name
		}
	}
	for name, number := range job.OriginalNames {
		if !v.NamesSinks && v.StageIndex(number) >= 0 {
			now[number] = name
		}
	}
	for _, s := range v.Stages {
		if sink, ok := strings.CutSuffix(s.Name, SinkStageSuffix); ok && now[s.Name] == s.Name {
			now[s.Name] = now[sink] + SinkStageSuffix
		}
	}
	v.currentNames = now
	v.renameConsumers(now)
	v.Stages = slices.Clone(v.Stages)
	for i, s := range v.Stages {
		name := now[s.Name]
		v.Stages[i].Name, v.Stages[i].Feeds = name, nil
		for _, feed := range s.Feeds {
			port, from, _ := strings.Cut(feed, " ")
			v.Stages[i].Feeds = append(v.Stages[i].Feeds, port+" "+now[from])
		}
		if name != s.Name {
			if stages == nil {
				stages = map[string]string{}
			}
			stages[s.Name] = name
		}
		// Renaming also ends the comparison with other unnamed transforms, which a sink with a destination does not need.
		if sink, ok := strings.CutSuffix(name, SinkStageSuffix); name != s.Name || ok && v.Places[sink] != "" {
			if v.Stages[i].Identity, err = blocks.RenameIdentity(s.Identity, name); err != nil {
				return nil, nil, err
			}
		}
	}
	return &v, stages, nil
}

// renameConsumers replaces the maps of v with copies that have the current names.
func (v *Version) renameConsumers(now map[string]string) {
	v.Destinations = withRenamedKeys(v.Destinations, now)
	v.Queries = withRenamedKeys(v.Queries, now)
	v.Places = withRenamedKeys(v.Places, now)
	v.Consumers = withRenamedKeys(v.Consumers, now)
	v.SinkNames = withRenamedKeys(v.SinkNames, now)
}

func withRenamedKeys[V any](byName map[string]V, now map[string]string) map[string]V {
	if byName == nil {
		return nil
	}
	renamed := map[string]V{}
	for name, value := range byName {
		renamed[cmp.Or(now[name], name)] = value
	}
	return renamed
}

// repeats reports whether v is the previous version again, which workers that start it concurrently may record. Its
// renames must be applied only once. Unnamed sinks can exchange their names without changing the fingerprint.
func (v *Version) repeats(previous *Version) bool {
	return v.Fingerprint == previous.Fingerprint && maps.Equal(v.Places, previous.Places)
}

// LatestStageName returns the name that a stage of version i has in the latest version.
func LatestStageName(all []*Version, i int, name string) string {
	for i++; i < len(all); i++ {
		if now, ok := all[i].Renamed[name]; ok && !all[i].repeats(all[i-1]) {
			name = now
		}
	}
	return name
}

// LastVersionWithRenames returns the last version that has renamed stages, or 0.
func LastVersionWithRenames(all []*Version) int {
	for i, v := range slices.Backward(all) {
		if i > 0 && v.Renamed != nil && !v.repeats(all[i-1]) {
			return i
		}
	}
	return 0
}
