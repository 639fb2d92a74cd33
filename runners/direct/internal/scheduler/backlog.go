package scheduler

import (
	"slices"
	"time"
)

// backlogPollInterval is the longest that a source task sleeps while a drain waits for it to read its backlog.
const backlogPollInterval = 10 * time.Millisecond

// ReadBacklog makes the sources read the input that exists now, including splits that were not listed yet. The returned
// channel is closed once they have read that input. The sources then keep reading until [Scheduler.Stop].
func (s *Scheduler) ReadBacklog() (<-chan struct{}, error) {
	for _, st := range s.stages {
		if st.splits != nil && st.splits.GrowingSource() != nil {
			if _, err := st.splits.AssignNewSplits(s.cfg.Context); err != nil {
				return nil, err
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	read := make(chan struct{})
	s.backlogRead = read
	for _, t := range s.tasks {
		if t.readingBacklog = t.stage.splits != nil && !t.stage.isScriptedSource && !t.finished; t.readingBacklog {
			t.readerHasInput = true
			s.unparkSourceTask(t)
		}
	}
	s.signalIfBacklogRead()
	return read, nil
}

// signalIfBacklogRead closes the channel of ReadBacklog if no task has a backlog.
func (s *Scheduler) signalIfBacklogRead() {
	if s.backlogRead != nil && !slices.ContainsFunc(s.tasks, func(t *taskState) bool { return t.readingBacklog && !t.finished }) {
		close(s.backlogRead)
		s.backlogRead = nil
	}
}
