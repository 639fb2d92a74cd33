package checkpoint

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/testutil/thorough"
)

// nthStateKey returns the nth key of the state with the given ID, in one of eight key groups.
func nthStateKey(cell, n int) string {
	b := binary.BigEndian.AppendUint32(nil, uint32(cell))
	return string(binary.BigEndian.AppendUint16(b, uint16(n%8))) + fmt.Sprint(n)
}

// A spillWriter writes to a store as spilling tasks do, and tracks the expected contents. States 1 and 3 hold values, and
// state 2 is an index.
type spillWriter struct {
	*testing.T
	*rand.Rand
	store         *Store
	fs            vfs.FS
	want, durable state
}

const spilledKeyCount = 150 // the number of keys in each state

// newSpillWriter opens a store with a small budget, so that its buffer is written often.
func newSpillWriter(t *testing.T, fs vfs.FS, seed uint64) *spillWriter {
	p := &spillWriter{T: t, Rand: rand.New(rand.NewPCG(seed, 0)), fs: fs, durable: state{}}
	p.open()
	t.Cleanup(func() { _ = p.store.Close() })
	return p
}

func (p *spillWriter) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *spillWriter) open() {
	var err error
	p.store, err = Open(p.fs, stateDir, Options{KeyGroups: 8, Logger: quiet, CacheBytes: 1 + p.Int64N(8<<10), Synchronous: true})
	p.must(err)
	p.want = maps.Clone(p.durable)
}

// changes returns random changes, and applies them to the expected state.
func (p *spillWriter) changes() changes {
	c := p.randomChanges()
	p.want.apply(c)
	return c
}

func (p *spillWriter) randomChanges() (c changes) {
	for range p.IntN(20) {
		c.deleted = append(c.deleted, nthStateKey(1+p.IntN(3), p.IntN(spilledKeyCount)))
	}
	for range p.IntN(100) {
		cell, value := 1+p.IntN(3), fmt.Sprint(p.Uint32())
		switch n := p.IntN(300); {
		case cell == 2:
			value = ""
		case n == 0:
			value += strings.Repeat("x", 16<<10)
		case n < 10:
			value += strings.Repeat("x", 256)
		}
		c.puts = append(c.puts, [2]string{nthStateKey(cell, p.IntN(spilledKeyCount)), value})
	}
	if p.IntN(20) == 0 {
		c.drops = [][2]string{{nthStateKey(1+p.IntN(3), p.IntN(spilledKeyCount)), nthStateKey(1+p.IntN(3), p.IntN(spilledKeyCount))}}
	}
	return c
}

// updateSome reads random keys, and returns changes that overwrite or delete them.
func (p *spillWriter) updateSome() (c changes) {
	p.Helper()
	for _, n := range p.Perm(spilledKeyCount)[:30] {
		k := nthStateKey(1, n)
		v, found, err := p.store.Get([]byte(k), nil)
		if w, ok := p.want[k]; err != nil || found != ok || string(v) != w {
			p.Fatalf("read %.20q, %t, %v of %q; want %.20q, %t", v, found, err, k, w, ok)
		}
		if p.IntN(4) == 0 {
			c.deleted = append(c.deleted, k)
		} else {
			c.puts = append(c.puts, [2]string{k, fmt.Sprint(p.Uint32())})
		}
	}
	p.want.apply(c)
	return c
}

func (p *spillWriter) commit() error {
	err := p.store.Commit(&Manifest{ID: p.store.NextID()})
	if err == nil {
		p.durable = maps.Clone(p.want)
	}
	return err
}

// getAll reads every key and checks its value.
func (p *spillWriter) getAll() {
	p.Helper()
	for i := range 3 * spilledKeyCount {
		k := nthStateKey(1+i%3, i/3)
		v, found, err := p.store.Get([]byte(k), []byte("-"))
		if w, ok := p.want[k]; err != nil || found != ok || string(v) != "-"+w {
			p.Fatalf("%q is %.20q, %t, %v; want %.20q, %t", k, v, found, err, w, ok)
		}
	}
}

// scan reads a random key range of one state and checks the result.
func (p *spillWriter) scan(cell int) {
	p.Helper()
	start, end := nthStateKey(cell, p.IntN(4)), nthStateKey(cell, 4+p.IntN(4))
	want, got, last := maps.Clone(p.want), state{}, ""
	maps.DeleteFunc(want, func(k, _ string) bool { return k < start || k >= end })
	seq, failed := p.store.Scan([]byte(start), []byte(end))
	for k, v := range seq {
		if string(k) <= last {
			p.Fatalf("%q follows %q", k, last)
		}
		last = string(k)
		got[last] = string(v)
	}
	if p.must(failed()); !maps.Equal(got, want) {
		p.Fatalf("from %q to %q: got %q, want %q", start, end, sorted(got), sorted(want))
	}
}

func TestSpilledCellsReadLikeAMap(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs many keys")
	for seed := range uint64(5) {
		p := newSpillWriter(t, vfs.NewMem(), seed)
		for step := range 60 {
			switch p.IntN(20) {
			case 0:
				p.must(p.commit())
			case 1, 2:
				p.must(errors.Join(p.store.Apply(p.changes()), p.commit()))
			case 3: // a restart loses all writes since the last checkpoint
				p.must(p.store.Close())
				p.open()
			case 4:
				p.scan(1)
			case 6, 7:
				p.must(p.store.Write(p.updateSome()))
			case 8:
				p.must(errors.Join(p.store.Apply(p.updateSome()), p.commit()))
			case 5: // simulate an internal Pebble error
				p.store.workingDB.failed.Store(true)
				fallthrough
			default:
				p.must(p.store.Write(p.changes()))
				p.scan(2)
			}
			if step%10 == 9 { // Pebble's reads are slow under the race detector
				p.getAll()
			}
		}
	}
}

func TestSpilledCellsSurviveAFullDisk(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs many keys")
	failures := 0
	for seed := range uint64(20) {
		d := newDisk(vfs.NewCrashableMem())
		p := newSpillWriter(t, d, seed)
		p.must(errors.Join(p.store.Write(p.changes()), p.commit()))
		from := p.IntN(30)
		f := &fault{from: from, until: from + 1 + p.IntN(10), err: syscall.ENOSPC}
		d.between(func() { d.before = f.before })
		var err error
		for range 5 {
			err = errors.Join(err, p.store.Write(p.changes()))
		}
		if errors.Join(err, p.store.Apply(p.changes()), p.commit()) != nil {
			failures++
		}
		d.between(func() { d.before = nil })
		p.must(p.commit())
		p.getAll()
		s, err := recoversTo(d.crash(), expectedCheckpoint{p.store.NextID() - 1, p.want})
		p.must(err)
		p.must(s.Close())
	}
	if failures < 10 {
		t.Errorf("only %d runs hit the fault", failures)
	}
}

func stagedFiles(t *testing.T, fs vfs.FS, suffix string) (paths []string) {
	names, err := fs.List(path.Join(stateDir, stagedDirName))
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range names {
		if strings.HasSuffix(n, suffix) {
			paths = append(paths, path.Join(stateDir, stagedDirName, n))
		}
	}
	return paths
}

// Two tasks spill counters to the same store. They have more keys than fit in one table.
func TestTasksPageSideBySide(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs many keys")
	const keys, part, rounds = maxTableKeys + 4000, 1000, 2
	s := mustOpen(t, vfs.NewMem())
	defer s.Close()
	count := func(cell int) error {
		var c changes
		for i := range keys * rounds {
			k := nthStateKey(cell, i%keys)
			v, _, err := s.Get([]byte(k), nil)
			if c.puts = append(c.puts, [2]string{k, string(v) + "x"}); err == nil && (len(c.puts) == part || i == keys*rounds-1) {
				err, c = s.Write(c), changes{}
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	var tasks sync.WaitGroup
	var errs [2]error
	for i := range errs {
		tasks.Go(func() { errs[i] = count(1 + i) })
	}
	tasks.Wait()
	got, err := read(s)
	if err = errors.Join(errs[0], errs[1], err); err != nil || len(got) != 2*keys {
		t.Fatalf("%d keys: %v", len(got), err)
	}
	for k, v := range got {
		if len(v) != rounds {
			t.Fatalf("%q is %q", k, v)
		}
	}
}
