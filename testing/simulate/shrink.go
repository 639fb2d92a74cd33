package simulate

import "slices"

// maxReplays limits the number of replays used to minimize a failing schedule.
const maxReplays = 1000

// shrinkSchedule minimizes a failing schedule. While the schedule still fails, it removes whole processes, then single
// events, and then halves event durations.
func (c *simulation) shrinkSchedule(s schedule) schedule {
	replays := 0
	fails := func(s schedule) bool {
		replays++
		return replays <= maxReplays && c.runSchedule(s, nil, &simulationStats{}) != nil
	}
	for smaller := true; smaller; {
		smaller = false
		try := func(t schedule) bool {
			if !fails(t) {
				return false
			}
			s, smaller = t, true
			return true
		}
		for life := s.numProcesses() - 1; life >= 0; life-- {
			try(s.withoutProcess(life))
		}
		for i := len(s) - 1; i >= 0; i-- {
			try(slices.Delete(slices.Clone(s), i, i+1))
		}
		for i := range s {
			for s[i].kind != doSetup && s[i].kind != doShiftClock && s[i].a > 1 {
				t := slices.Clone(s)
				t[i].a /= 2
				if !try(t) {
					break
				}
			}
		}
	}
	return s
}

// withoutProcess returns s with one process removed and the later ones renumbered.
func (s schedule) withoutProcess(life int) (rest schedule) {
	for _, e := range s {
		switch {
		case e.process == life:
			continue
		case e.process > life:
			e.process--
		}
		rest = append(rest, e)
	}
	return rest
}
