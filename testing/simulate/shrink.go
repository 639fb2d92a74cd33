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
		for processIndex := s.numProcesses() - 1; processIndex >= 0; processIndex-- {
			try(s.withoutProcess(processIndex))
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
func (s schedule) withoutProcess(processIndex int) (rest schedule) {
	for _, e := range s {
		switch {
		case e.process == processIndex:
			continue
		case e.process > processIndex:
			e.process--
		}
		rest = append(rest, e)
	}
	return rest
}
