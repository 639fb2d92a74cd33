package readahead

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestAProducerWaitsWhileTheBudgetIsFull(t *testing.T) {
	for size, fitting := range map[int]int{MaxBytes / 4: 4, MaxBytes - 1: 2, 3 * MaxBytes: 1} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			budget := NewBudget()
			queue := make(chan int, 100)
			go func() {
				for budget.Acquire(ctx, size) {
					queue <- size
				}
			}()

			for range 10 {
				synctest.Wait()
				if len(queue) != fitting {
					t.Fatalf("%d records of %d bytes are queued, want %d", len(queue), size, fitting)
				}
				budget.Release(<-queue)
			}
		})
	}
}
