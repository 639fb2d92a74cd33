package scheduler

import "testing"

func TestUncommittedOutputLowersTheMemoryLimit(t *testing.T) {
	const mib = 1 << 20
	s := &Scheduler{memory: memoryPool{budgetBytes: 96 * mib}}
	stateful := taskLoad{reservedBytes: 96 * mib}
	var writer taskLoad
	for _, step := range []struct{ buffered, prepared, want int64 }{
		{1, 0, 96}, {9, 0, 72}, {0, 9, 72}, {8, 9, 48}, {500, 0, 24}, {0, 0, 96},
	} {
		s.memory.recordBufferedOutput(&writer, step.buffered*mib)
		s.SetPreparedOutputBytes(step.prepared * mib)
		if got := s.memory.limitFor(&stateful) / mib; got != step.want {
			t.Errorf("%+v: the limit is %d MiB", step, got)
		}
	}
}
