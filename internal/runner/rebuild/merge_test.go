package rebuild

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/engine"
)

func TestTheChangesOfSeveralTasksAreSummedInOrder(t *testing.T) {
	tasks := make([]engine.RowCounts, 2)
	tasks[0].Add([]byte("c"), engine.RowCount{N: 1, At: 7})
	tasks[0].Add([]byte("b"), engine.RowCount{N: 1, At: 1})
	tasks[1].Add([]byte("b"), engine.RowCount{N: -1, At: 1})
	tasks[1].Add([]byte("c"), engine.RowCount{N: 2, At: 3})
	tasks[1].Add([]byte("a"), engine.RowCount{N: -1, At: 2})

	got := ""
	for _, r := range sumOf(tasks) {
		got += fmt.Sprintf("%d %s at %d; ", r.N, r.record, r.At)
	}
	if want := "-1 a at 2; 3 c at 7; "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
