package plan

import "slices"

// UserTimers marks a user's function that may have timers.
type UserTimers struct{}

func (UserTimers) isAnnotation() {}

// ObservesEnd reports whether the timers of s may act differently once its input has ended. The last watermark of its
// sources must then take effect before that end.
func (s *Stage) ObservesEnd() bool {
	n := s.Head
	hasUserTimers := annotationsOf[UserTimers](n) != nil && !n.Traits.LooksUp
	return hasUserTimers || n.Traits.Implements == "DetectSilence" || n.Traits.Implements == "ExpiringTable"
}

// FeedsSilenceDetector reports whether one of the [Stage.EndObservers] is a DetectSilence.
func (s *Stage) FeedsSilenceDetector() bool {
	return slices.ContainsFunc(s.EndObservers(), func(o *Stage) bool { return o.Head.Traits.Implements == "DetectSilence" })
}

// EndObservers returns the stages that observe the end and follow the watermark of s, which may include s.
func (s *Stage) EndObservers() []*Stage {
	reached := []*Stage{s}
	for i := 0; i < len(reached); i++ {
		for _, tail := range reached[i].Tails {
			if !tail.IsSideInput() && !slices.Contains(reached, tail.To) {
				reached = append(reached, tail.To)
			}
		}
	}
	return slices.DeleteFunc(reached, func(s *Stage) bool { return !s.ObservesEnd() })
}

// IsSideInput reports whether the output is a side input of its consumer.
func (o StageOutput) IsSideInput() bool { return o.Port > 0 && o.Node.Traits.LooksUp }
