// Package faultapp is a shop pipeline with injectable faults in its input topic, the service it calls and its sink.
// Tests use it to check the diagnostics that a job reports for each fault, with a fake or real clock.
//
// Invariant: the pipeline is an ordinary one and observes faults only through its environment.
package faultapp

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// A Fault is an injectable fault.
type Fault string

// The injectable faults.
const (
	None            Fault = ""
	SilentPartition Fault = "silent partition" // one partition receives no orders
	QuietTopic      Fault = "quiet topic"      // no partition receives orders
	LateFlood       Fault = "late flood"       // every fifth order is ten minutes old
	HotKey          Fault = "hot key"          // most orders have one customer and are slow to process
	PoisonRecord    Fault = "poison record"    // one order makes the code panic
	HangingService  Fault = "hanging service"  // calls do not return
	HangingCode     Fault = "hanging code"     // a user function blocks and ignores cancellation
	SlowSink        Fault = "slow sink"        // each write is slow
	HangingSink     Fault = "hanging sink"     // commits do not return
)

// Partitions is the number of partitions in the topic.
const Partitions = 3

// An Order is a record in the topic.
type Order struct {
	ID             int64
	Shop, Customer string
	Cents          int64
	At             time.Time
}

// A World simulates the pipeline's external systems. It outlives individual jobs and is safe for concurrent use.
type World struct {
	orderInterval time.Duration // interval between orders in a partition

	mu                   sync.Mutex
	fault                Fault
	faultChanged         chan struct{} // closed when the fault changes
	producedUntil        time.Time     // orders have been generated up to this time
	orderCount           int64
	poisonRecordProduced bool
	ordersByPartition    [Partitions][]Order
	commitCounts         map[int64]int // commit count by order ID
	committedBatches     map[string]bool
}

// NewWorld returns a World whose topic receives perSecond orders per second, starting now.
func NewWorld(perSecond int) *World {
	return &World{
		orderInterval: Partitions * time.Second / time.Duration(perSecond), faultChanged: make(chan struct{}), producedUntil: time.Now(),
		commitCounts: map[int64]int{}, committedBatches: map[string]bool{},
	}
}

// Set replaces the active fault with t.
func (w *World) Set(t Fault) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.produceDueOrders()
	w.fault, w.poisonRecordProduced = t, false
	close(w.faultChanged)
	w.faultChanged = make(chan struct{})
}

// isActive reports whether t is the active fault, and returns a channel that is closed when the fault changes.
func (w *World) isActive(t Fault) (bool, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.fault == t, w.faultChanged
}

// blockWhileFaultActive blocks while t is the active fault.
func (w *World) blockWhileFaultActive(ctx context.Context, t Fault) error {
	for {
		is, changed := w.isActive(t)
		if !is {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// sleepIfFaultActive sleeps for d if t is the active fault.
func (w *World) sleepIfFaultActive(t Fault, d time.Duration) {
	if is, _ := w.isActive(t); is {
		time.Sleep(d)
	}
}

var shops = []string{"berlin", "lisbon", "oslo", "paris", "rome"}

// produceDueOrders appends to the topic the orders that the configured rate has produced since the last call.
func (w *World) produceDueOrders() {
	for now := time.Now(); !w.producedUntil.Add(w.orderInterval).After(now); {
		w.producedUntil = w.producedUntil.Add(w.orderInterval)
		for p := range w.ordersByPartition {
			if w.fault == QuietTopic || w.fault == SilentPartition && p == Partitions-1 {
				continue
			}
			w.orderCount++
			o := Order{ID: w.orderCount, Shop: shops[w.orderCount%5], Customer: fmt.Sprint("c", w.orderCount*7%1009), Cents: 100 + w.orderCount%900, At: w.producedUntil}
			switch {
			case w.fault == LateFlood && o.ID%5 == 0:
				o.At = o.At.Add(-10 * time.Minute)
			case w.fault == HotKey && o.ID%10 != 0:
				o.Customer = "crawler"
			case w.fault == PoisonRecord && !w.poisonRecordProduced:
				o.Cents, w.poisonRecordProduced = 0, true
			}
			w.ordersByPartition[p] = append(w.ordersByPartition[p], o)
		}
	}
}

// Check returns an error if the sink has committed an order twice, or if the number of uncommitted orders differs from
// the given number. The topic must no longer be receiving orders.
func (w *World) Check(missing int) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, times := range w.commitCounts {
		if times != 1 {
			return fmt.Errorf("order %d was committed %d times", id, times)
		}
	}
	if got := int64(len(w.commitCounts)); got != w.orderCount-int64(missing) {
		return fmt.Errorf("%d of %d orders were committed, want %d missing", got, w.orderCount, missing)
	}
	return nil
}
