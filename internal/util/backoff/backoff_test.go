package backoff

import (
	"testing"
	"time"
)

func TestDelaysDoubleUpToTheLimit(t *testing.T) {
	e := Exponential{First: 10, Max: 50}
	for failures, want := range map[int]time.Duration{0: 0, 1: 10, 2: 20, 3: 40, 4: 50, 1000: 50} {
		if got, jittered := e.After(failures), e.Jittered(failures); got != want || jittered < want/2 || jittered > want {
			t.Errorf("after %d failures: %v, or %v with jitter; want %v", failures, got, jittered, want)
		}
	}
}
