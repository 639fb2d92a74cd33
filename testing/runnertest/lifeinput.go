package runnertest

import (
	"fmt"
	"math/rand/v2"
)

// A lifeInput generates the two inputs of a life, which share their keys and one clock. No row is late, and the rows of
// one input have distinct times.
type lifeInput struct {
	// Events have values from 100 to 900. The value of an update is the number of its round, from 1.
	events, updates feed
	rng             *rand.Rand
	minute, round   int
}

func newLifeInput(seed uint64) *lifeInput {
	return &lifeInput{events: feed{acknowledges: true}, updates: feed{acknowledges: true}, rng: rand.New(rand.NewPCG(seed, 1))}
}

// keys returns the number of keys, which grows with each round.
func (in *lifeInput) keys() int { return 2 + in.round }

func (in *lifeInput) add(to *feed, key, value int) {
	in.minute++
	to.add(60*in.minute, fmt.Sprintf("k%d=%d", key, value))
}

// endBatch moves a watermark off the whole minutes, at which windows end and timers are due. Portable runners track
// watermarks less precisely, so they would fire those in the next step.
func (in *lifeInput) endBatch(f *feed) { f.add(60*in.minute+30, "") }

// addUpdatesAndEvents changes the row of each key, and adds a key. The events follow, so the watermark of the updates stays
// hours behind them.
func (in *lifeInput) addUpdatesAndEvents() {
	in.round++
	for key := range in.keys() {
		in.add(&in.updates, key, in.round)
	}
	in.endBatch(&in.updates)
	in.addEvents()
}

// addEvents adds two bursts that are hours apart. The windows and timers of the second stay open until the next step.
func (in *lifeInput) addEvents() {
	// This sequence of the newest key is a fraud and a break-in with any seed.
	for _, value := range []int{400, 400, 400, 900} {
		in.add(&in.events, in.keys()-1, value)
	}
	in.addRandomEvents()
	in.minute += 240 + in.rng.IntN(120)
	in.addRandomEvents()
	in.endBatch(&in.events)
}

func (in *lifeInput) addRandomEvents() {
	for range 6 {
		in.minute += in.rng.IntN(8)
		in.add(&in.events, in.rng.IntN(in.keys()), 100*(1+in.rng.IntN(9)))
	}
}

func (in *lifeInput) isAcknowledged() bool {
	return int(in.events.acknowledged.Load()) == len(in.events.available()) && int(in.updates.acknowledged.Load()) == len(in.updates.available())
}
