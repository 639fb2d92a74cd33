package checkpoint

import (
	"encoding/binary"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"sort"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// changes implements Changes with explicit lists of drops, deletions and puts.
type changes struct {
	drops   [][2]string
	deleted []string
	puts    [][2]string
}

func (c changes) Drops() iter.Seq2[[]byte, []byte] { return pairs(c.drops) }
func (c changes) Puts() iter.Seq2[[]byte, []byte]  { return pairs(c.puts) }
func (c changes) DeletedKeys() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for _, k := range c.deleted {
			if !yield([]byte(k)) {
				return
			}
		}
	}
}

func pairs(ps [][2]string) iter.Seq2[[]byte, []byte] {
	return func(yield func(a, b []byte) bool) {
		for _, p := range ps {
			if !yield([]byte(p[0]), []byte(p[1])) {
				return
			}
		}
	}
}

// state is the expected content of a Store.
type state map[string]string

func (s state) apply(c changes) {
	for _, d := range c.drops {
		maps.DeleteFunc(s, func(k, _ string) bool { return d[0] <= k && k < d[1] })
	}
	for _, k := range c.deleted {
		delete(s, k)
	}
	for _, p := range c.puts {
		s[p[0]] = p[1]
	}
}

// randomChanges returns a few random changes to a small key space.
func randomChanges(r *rand.Rand) (c changes) {
	key := func() string { return fmt.Sprintf("%02d", r.IntN(40)) }
	for range r.IntN(3) {
		c.drops = append(c.drops, [2]string{key(), key()})
	}
	for range r.IntN(4) {
		c.deleted = append(c.deleted, key())
	}
	for range r.IntN(12) {
		c.puts = append(c.puts, [2]string{key(), fmt.Sprint(r.Uint32())})
	}
	return c
}

var quiet = slog.New(slog.DiscardHandler)

const stateDir = "/data/state"

func openOn(fs vfs.FS) (*Store, error) {
	return Open(fs, stateDir, Options{KeyGroups: 8, Logger: quiet})
}

// read returns everything in s, in order.
func read(s *Store) (state, error) {
	got, last := state{}, ""
	seq, failed := s.Scan(nil, nil)
	for k, v := range seq {
		if string(k) <= last {
			return nil, fmt.Errorf("key %q follows %q", k, last)
		}
		last = string(k)
		got[last] = string(v)
	}
	return got, failed()
}

// An expectedCheckpoint is a checkpoint ID and its expected state. ID 0 stands for the empty state.
type expectedCheckpoint struct {
	id   uint64
	want state
}

// recoversTo opens the state directory on fs, and checks that it recovers exactly the state of one of the points.
func recoversTo(fs vfs.FS, points ...expectedCheckpoint) (*Store, error) {
	s, err := openOn(fs)
	if err != nil {
		return nil, err
	}
	var id uint64
	if m := s.Recovered(); m != nil {
		id = m.ID
	}
	got, err := read(s)
	if err != nil {
		return s, fmt.Errorf("checkpoint %d: %w", id, err)
	}
	for _, p := range points {
		if p.id == id {
			if !maps.Equal(got, p.want) {
				return s, fmt.Errorf("checkpoint %d holds %v instead of %v", id, sorted(got), sorted(p.want))
			}
			return s, nil
		}
	}
	return s, fmt.Errorf("recovered to checkpoint %d, and there could only be those of %v", id, points)
}

func sorted(s state) []string {
	keys := slices.Collect(maps.Keys(s))
	sort.Strings(keys)
	return keys
}

// listCheckpoints returns the sorted names of the checkpoint directories.
func listCheckpoints(fs vfs.FS) []string {
	names, _ := fs.List(path.Join(stateDir, checkpointsDirName))
	slices.Sort(names)
	return slices.DeleteFunc(names, func(n string) bool { return strings.HasPrefix(n, lastIDPrefix) })
}

// puts generates entries that resemble aggregation state: a state ID, a key group, an 8-byte key and a 24-byte value.
type puts []uint64

func (puts) Drops() iter.Seq2[[]byte, []byte] { return func(func(a, b []byte) bool) {} }
func (puts) DeletedKeys() iter.Seq[[]byte]    { return func(func([]byte) bool) {} }
func (p puts) Puts() iter.Seq2[[]byte, []byte] {
	return func(yield func(k, v []byte) bool) {
		var key [14]byte
		var value [24]byte
		for _, k := range p {
			binary.BigEndian.PutUint32(key[:], 1)
			binary.BigEndian.PutUint16(key[4:], uint16(k%128))
			binary.BigEndian.PutUint64(key[6:], k)
			binary.LittleEndian.PutUint64(value[:], k)
			if !yield(key[:], value[:]) {
				return
			}
		}
	}
}
