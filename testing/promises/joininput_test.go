package promises

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	nullKey = -1 // stands for NULL
	hotKey  = 100
	hotRows = 300 // of the table; the stream has each row 10 times
)

// joinSteps returns the input of the join samples, and the number of steps before a sample is recorded.
func joinSteps() (steps []joinStep, recorded int) {
	g := &joinInput{
		random: rand.New(rand.NewPCG(1, 1)),
		tables: map[string]map[int]joinRow{"lt": {}, "rt": {}},
		input:  map[string][]record{},
	}
	keys := []int{nullKey, 0, 1, 2, 3, 4, 5, 6, 7}

	// The first half. Keys 20 to 23 have one side or one pair, and key 24 has lost all its rows.
	g.putHot(0, hotRows/2, 1)
	g.add(hotKey, "rs", "rt")
	g.add(20, "ls", "lt", "lt")
	g.add(21, "rs", "rt", "rt")
	g.add(22, "ls", "rs", "lt", "rt")
	g.add(23, "ls", "rs", "lt", "rt")
	g.add(24, "lt", "rt")
	for _, k := range keys {
		g.add(k, "ls", "rs", "lt", "rt", "lt", "rt", "rt", "lt")
	}
	g.endStep(append(keys, hotKey, 20, 21, 22, 23, 24))
	g.putHot(hotRows/2, hotRows, 1)
	g.clear(24, "lt", "rt")
	g.churn(keys, 45)
	g.endStep(append(keys, hotKey, 24))
	g.putHot(50, 55, 2)
	g.deleteHot(60, 70)
	g.churn(keys, 45)
	g.endStep(append(keys, hotKey))
	recorded = len(g.steps)

	// New left rows must not make the job write any earlier result again.
	g.putHot(hotRows, hotRows+1, 1)
	for _, k := range []int{0, 1, 23} {
		g.add(k, "ls", "lt")
	}
	g.endStep(nil)

	// Updates and deletions of stored rows. For most of these keys, they are the first change after the restore.
	g.putHot(0, 5, 3)
	g.deleteHot(200, 205)
	g.add(20, "rs", "rt")
	g.clear(22, "rt")
	g.clear(3, "rt")
	g.clear(4, "lt")
	g.churn(keys[:6], 50)
	g.endStep(append(keys[:6:6], hotKey, 20, 22))

	// After the second restart. Keys 5 and 6 have not changed since the sample was recorded, and key 7 never does.
	g.clear(hotKey, "rt")
	g.add(hotKey, "rs", "rt")
	g.add(21, "ls", "lt")
	g.add(24, "lt", "rt")
	g.churn(keys[:8], 50)
	for _, k := range []int{nullKey, 0, 2, 5, 6, 20, 23} {
		g.clear(k, "lt", "rt")
	}
	g.endStep(append(keys[:8:8], hotKey, 20, 21, 23, 24))
	return g.steps, recorded
}

// A joinInput generates the records of [joinTables].
type joinInput struct {
	random *rand.Rand
	lastID int
	tables map[string]map[int]joinRow // the current rows of lt and rt, by id
	input  map[string][]record        // of the current step
	steps  []joinStep
}

type joinRow struct{ id, k, v int }

func (r joinRow) json() string {
	k := "null"
	if r.k != nullKey {
		k = strconv.Itoa(r.k)
	}
	ts := written.Add(time.Duration(r.id) * time.Second).Format(time.DateTime)
	return fmt.Sprintf(`{"id":%d,"k":%s,"v":%d,"ts":%q}`, r.id, k, r.v, ts)
}

// endStep completes a step. It ends every topic with a row that changes the output, so that the output is complete only
// when the job has read the whole step.
func (g *joinInput) endStep(unsettled []int) {
	k := 1000 + len(g.steps)
	g.add(k, "ls", "rs", "lt", "rt")
	for _, topic := range []string{"hs", "ht"} {
		g.write(topic, g.lastID+10*hotRows, fmt.Sprintf(`{"id":%d,"k":%d,"v":0,"pad":""}`, g.lastID+10*hotRows, k))
	}
	g.steps = append(g.steps, joinStep{Input: g.input, Unsettled: append(slices.Clone(unsettled), k)})
	g.input = map[string][]record{}
}

func (g *joinInput) write(topic string, id int, value string) {
	g.input[topic] = append(g.input[topic], record{Key: strconv.Itoa(id), Value: value})
}

// add adds a row with the key k to each of the topics.
func (g *joinInput) add(k int, topics ...string) {
	for _, topic := range topics {
		g.lastID++
		g.put(topic, joinRow{g.lastID, k, g.random.IntN(4)})
	}
}

func (g *joinInput) put(topic string, r joinRow) {
	value := r.json()
	if topic == "lt" {
		value = `{"op":"u","after":` + value + `}`
	}
	if rows, isTable := g.tables[topic]; isTable {
		rows[r.id] = r
	}
	g.write(topic, r.id, value)
}

func (g *joinInput) delete(table string, id int) {
	value := "null"
	if table == "lt" {
		value = `{"op":"d"}`
	}
	delete(g.tables[table], id)
	g.write(table, id, value)
}

// rowsOf returns the rows of a table that have the key k, in the order of their ids.
func (g *joinInput) rowsOf(table string, k int) (rows []joinRow) {
	for _, id := range slices.Sorted(maps.Keys(g.tables[table])) {
		if r := g.tables[table][id]; r.k == k {
			rows = append(rows, r)
		}
	}
	return rows
}

// clear deletes the rows that have the key k.
func (g *joinInput) clear(k int, tables ...string) {
	for _, table := range tables {
		for _, r := range g.rowsOf(table, k) {
			g.delete(table, r.id)
		}
	}
}

// churn makes n random changes to the given keys.
func (g *joinInput) churn(keys []int, n int) {
	for range n {
		k := keys[g.random.IntN(len(keys))]
		side := g.random.IntN(2)
		table := []string{"lt", "rt"}[side]
		stream := []string{"ls", "rs"}[side]
		rows := g.rowsOf(table, k)
		choice := g.random.IntN(10)
		if choice == 0 || len(rows) == 0 {
			g.add(k, table)
			continue
		}

		r := rows[g.random.IntN(len(rows))]
		switch choice {
		case 1:
			g.add(k, stream)
		case 2: // the same record twice
			g.add(k, stream)
			g.input[stream] = append(g.input[stream], g.input[stream][len(g.input[stream])-1])
		case 3:
			g.delete(table, r.id)
		case 4:
			r.k = keys[g.random.IntN(len(keys))]
			g.put(table, r)
		default:
			r.v = (r.v + 1 + g.random.IntN(3)) % 4
			g.put(table, r)
		}
	}
}

// putHot writes the rows [from, to) of the hot key to the stream and the table.
func (g *joinInput) putHot(from, to, v int) {
	for id := from; id < to; id++ {
		g.write("ht", id, fmt.Sprintf(`{"id":%d,"k":%d,"v":%d}`, id, hotKey, v))
		for range 10 { // equal rows, which keep the sample small
			g.write("hs", 0, fmt.Sprintf(`{"id":%d,"k":%d,"pad":%q}`, id/50, hotKey, strings.Repeat("x", 90)))
		}
	}
}

func (g *joinInput) deleteHot(from, to int) {
	for id := from; id < to; id++ {
		g.write("ht", id, "null")
	}
}
