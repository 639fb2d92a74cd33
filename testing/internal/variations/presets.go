package variations

import (
	"slices"

	"github.com/millrace/millrace/testing/internal/scriptedjob"
)

// splitAtPresets returns a script for each sequence of steps between presets. A preset overwrites whatever has reached a
// function by then, so the steps before it cannot be varied together with those after it.
func (s Script) splitAtPresets() (parts []Script) {
	start := 0
	add := func(end int) {
		part := s
		part.prefix = s.Steps[:start]
		part.Steps = slices.Clip(s.Steps[start:end])
		if len(parts) > 0 {
			part.FirstRun = nil
		}
		parts = append(parts, part)
	}

	for i, next := range s.Steps {
		if next.Kind != scriptedjob.Preset {
			continue
		}
		if i > start {
			add(i)
		}
		start = i + 1
	}
	add(len(s.Steps))
	return parts
}
