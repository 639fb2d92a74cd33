package keygroup

// Throttle applies the backpressure of sources to the transforms that read files from timers.
func (g *Group) Throttle(sourcesPaused bool) {
	throttled := sourcesPaused || g.isSinkBufferFull()
	for _, s := range g.stages {
		if s.task != nil {
			s.task.EngineTask().SetThrottled(throttled)
		}
	}
}
