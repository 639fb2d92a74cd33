package keygroup

import (
	"context"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

// A numberer counts the elements of each key, and emits the count in place of the value.
type numberer struct {
	count state.Value[int]
	// observe gets the value of each element, and the count.
	observe func(key, value, count int)
}

func (n numberer) Cells() []state.Cell { return []state.Cell{n.count} }

func (n numberer) Process(_ context.Context, e *transforms.Keyed[int, int], out transforms.Output[model.KV[int, int]]) error {
	count := n.count.Get(e) + 1
	n.count.Set(e, count)
	n.observe(e.Key, e.Value, count)
	out.Emit(model.KVOf(e.Key, count))
	return nil
}

// A numbererChain runs three numberers with the same keys. The later two check that they get each number once, and in order.
type numbererChain struct {
	*lookupApplication
	input      *numberLog
	slowOneIn  int // if not 0, the odds that an element takes longer than a step
	lastCounts map[int]int
}

const chainKeys = 7

func startNumbererChain(t *testing.T, seed uint64) *numbererChain {
	c := &numbererChain{lookupApplication: newLookupApplication(t, seed), lastCounts: map[int]int{}}
	c.input = &numberLog{size: 1, perRead: 20, isOneSplit: true}
	check := func(key, value, count int) {
		if value != count {
			t.Errorf("seed %d: element %d of key %d has the number %d", seed, count, key, value)
		}
		if c.slowOneIn > 0 && c.random.IntN(c.slowOneIn) == 0 {
			c.now = c.now.Add(time.Second)
		}
	}

	var p model.Pipeline
	keyed := transforms.Map(transforms.Read[model.KV[int, int]](&p, c.input), func(kv model.KV[int, int]) model.KV[int, int] {
		return model.KVOf(kv.Key%chainKeys, 0)
	})
	first := transforms.ParDoKeyed(keyed, numberer{state.NewValue[int]("count"), func(int, int, int) {}}, model.Name("first"))
	second := transforms.ParDoKeyed(first, numberer{state.NewValue[int]("count"), check}, model.Name("second"))
	transforms.ParDoKeyed(second, numberer{state.NewValue[int]("count"), func(key, value, count int) {
		check(key, value, count)
		c.lastCounts[key] = count
	}}, model.Name("third"))
	c.deploy(&p)
	return c
}

// finish processes the remaining input.
func (c *numbererChain) finish() {
	c.run(10_000)
	total := 0
	for _, count := range c.lastCounts {
		total += count
	}
	if total != c.input.size {
		c.t.Errorf("the last stage has counted %d of %d elements", total, c.input.size)
	}
}

// blocksInPartitions returns the number of blocks that stages other than the source have sent through Kafka.
func (c *numbererChain) blocksInPartitions() (n int) {
	for _, partition := range c.partitions {
		for _, record := range partition {
			_, err := forEachFrame(record[headerSize:], func(f frame) error {
				if f.kind == blockFrame && f.number > 0 {
					n++
				}
				return nil
			})
			c.check(err)
		}
	}
	return n
}

func TestElementsWithUnchangedKeysStayInTheirKeyGroup(t *testing.T) {
	c := startNumbererChain(t, 0)

	// A new owner first sends own blocks through Kafka.
	c.input.size = 100
	c.finish()
	before := c.blocksInPartitions()

	c.input.size = 1000
	c.finish()
	if sent := c.blocksInPartitions() - before; sent > 0 {
		t.Errorf("%d blocks went through Kafka", sent)
	}
}

func TestOwnBlocksKeepTheirOrderDespiteSlowCodeAndRestarts(t *testing.T) {
	for seed := range thorough.Size[uint64](15, 60) {
		c := startNumbererChain(t, seed)
		c.slowOneIn = 10 << (seed % 5)
		for range 20 {
			c.input.size += c.random.IntN(100)
			c.run(c.random.IntN(300))
			if c.random.IntN(2) == 0 {
				c.reopen(c.random.IntN(len(c.groups)))
			}
		}
		c.finish()
	}
}
