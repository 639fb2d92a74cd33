package versions

import (
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/state/lineage"
)

// This file applies the renames declared with model.FormerName.

// SinkStageSuffix is the name suffix of the stage that buffers a sink's elements.
const SinkStageSuffix = "/Reshuffle"

// withCurrentNames returns v with the current names in job, and the map of renamed stages, which is nil if there are none.
func (v Version) withCurrentNames(job *blocks.Job) (_ *Version, stages map[string]string, err error) {
	names := slices.Collect(maps.Keys(v.Places))
	for _, s := range v.Stages {
		names = append(names, s.Name, strings.TrimSuffix(s.Name, SinkStageSuffix))
	}
	now, descriptions := lineage.CurrentNames(names, job.Plan.Pipeline), v.Places
	for name, number := range job.OriginalNames {
		if !v.NamesSinks && v.StageIndex(number) >= 0 {
			now[number] = name
		}
	}
	v.Stages, v.Places = slices.Clone(v.Stages), map[string]string{}
	for name, description := range descriptions {
		v.Places[now[name]] = description
	}
	for i, s := range v.Stages {
		name := now[s.Name]
		if sink, ok := strings.CutSuffix(s.Name, SinkStageSuffix); ok && name == s.Name {
			name = now[sink] + SinkStageSuffix
		}
		if name == s.Name {
			continue
		}
		if stages == nil {
			stages = map[string]string{}
		}
		stages[s.Name], v.Stages[i].Name = name, name
		if v.Stages[i].Identity, err = blocks.RenameIdentity(s.Identity, name); err != nil {
			return nil, nil, err
		}
	}
	return &v, stages, nil
}

// LatestStageName returns the name that a stage of version i has in the latest version.
func LatestStageName(all []*Version, i int, name string) string {
	for i++; i < len(all); i++ {
		// The same version may be recorded twice, by workers that start it concurrently. Apply its renames only once.
		if now, ok := all[i].Renamed[name]; ok && all[i].Fingerprint != all[i-1].Fingerprint {
			name = now
		}
	}
	return name
}

// LastVersionWithRenames returns the last version that has renamed stages, or 0.
func LastVersionWithRenames(all []*Version) int {
	for i, v := range slices.Backward(all) {
		if i > 0 && v.Renamed != nil && v.Fingerprint != all[i-1].Fingerprint {
			return i
		}
	}
	return 0
}
