package blocks

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// A state log has one entry per bundle that changed state. An entry consists of its length, the [TaskTimes], and the
// state changes: range deletions, then key deletions, then puts. In the first entry, a logIdentity, which describes the
// transform and its schemas, precedes the changes.

// appendIdentity appends an encoded logIdentity to a log entry, followed by a range deletion for each state cell in
// removedCells. Without the deletions, a later pipeline version that declares those state cells again would see their
// old values.
func appendIdentity(b []byte, encodedIdentity []byte, removedCells []string) []byte {
	b = appendLengthPrefixed(append(b, opIdentity), encodedIdentity)
	for _, cell := range removedCells {
		id := cellID(cell)
		b = appendLengthPrefixed(appendLengthPrefixed(append(b, opDeleteRange), binary.BigEndian.AppendUint32(nil, id)), binary.BigEndian.AppendUint32(nil, id+1))
	}
	return b
}

// newLogEntry returns a state log entry with a task's times and state changes. encodedIdentity is nil or the output of
// appendIdentity, and is written after the times.
func newLogEntry(at TaskTimes, encodedIdentity []byte, c *backend.Changes) []byte {
	const maxPrefixBytes = 2 * binary.MaxVarintLen32 // bytes for the length prefixes of one change
	const reserved = binary.MaxVarintLen64           // reserved for the entry's length, to avoid copying a large entry
	b := append(appendTimes(make([]byte, reserved, 64+len(encodedIdentity)+c.Size()+maxPrefixBytes*c.Len()), at), encodedIdentity...)
	for start, end := range c.Drops() {
		b = appendLengthPrefixed(appendLengthPrefixed(append(b, opDeleteRange), start), end)
	}
	for key := range c.DeletedKeys() {
		b = appendLengthPrefixed(append(b, opDelete), key)
	}
	for key, value := range c.Puts() {
		b = appendLengthPrefixed(appendLengthPrefixed(append(b, opPut), key), value)
	}
	length := binary.AppendUvarint(nil, uint64(len(b)-reserved))
	b = b[reserved-len(length):]
	copy(b, length)
	return b
}

// Kinds of change.
const (
	opDeleteRange byte = iota // removes a range of keys
	opDelete                  // removes a key
	opPut                     // sets a key
	opIdentity                // records a logIdentity, which is encoded in the key
	opRunnerValue             // replaces the value of Task.SaveRunnerValue, which is in the key
)

// A logState is the result of replaying a log.
type logState struct {
	savedIdentity *logIdentity // nil if the log has no identity
	runnerValue   []byte
	times         TaskTimes
	entries       []logKeyValue // sorted by key
}

type logKeyValue struct{ key, value []byte }

// size returns the size of the live keys and values in bytes.
func (s *logState) size() (n int) {
	for _, e := range s.entries {
		n += len(e.key) + len(e.value)
	}
	return n
}

var errCorruptLog = errors.New("corrupt state log for key group")

// replayLog reads a log backwards, so that only the latest value of each key is retained and deleted keys are skipped.
// The log may be passed as several byte slices, each of which must contain whole log entries.
func replayLog(chunks ...[]byte) (*logState, error) {
	var all [][]byte
	for _, log := range chunks {
		for len(log) > 0 {
			b, rest, err := cutLengthPrefixed(log)
			if err != nil {
				return nil, err
			}
			all, log = append(all, b), rest
		}
	}
	s := &logState{times: initialTaskTimes}
	known := map[string]bool{}
	var dropped keyRanges
	for i, b := range slices.Backward(all) {
		times, changes, err := parseLogEntry(b)
		if err != nil {
			return nil, err
		}
		if i == len(all)-1 {
			s.times = times
		}
		for _, c := range slices.Backward(changes) { // iterate backwards, so that an entry's puts take precedence over its deletions
			switch {
			case c.kind == opIdentity:
				if s.savedIdentity != nil { // superseded by a later identity
					continue
				}
				if s.savedIdentity, err = decodeIdentity(c.key); err != nil {
					return nil, err
				}
			case c.kind == opRunnerValue:
				if s.runnerValue == nil { // an empty value is not nil
					s.runnerValue = append([]byte{}, c.key...)
				}
			case c.kind == opDeleteRange:
				dropped.add(c.key, c.value)
			case known[string(c.key)] || dropped.contains(c.key):
			default:
				known[string(c.key)] = true
				if c.kind == opPut {
					s.entries = append(s.entries, logKeyValue{c.key, c.value})
				}
			}
		}
	}
	slices.SortFunc(s.entries, func(a, b logKeyValue) int { return bytes.Compare(a.key, b.key) })
	return s, nil
}

func appendTimes(b []byte, at TaskTimes) []byte {
	for _, t := range []model.Timestamp{at.Watermark, at.Out, at.Now} {
		b = binary.AppendVarint(b, int64(t))
	}
	return b
}

// A logMutation is one mutation in a log entry. Its value is the new value for a put, or the end key for a range deletion.
type logMutation struct {
	kind       byte
	key, value []byte
}

func parseLogEntry(b []byte) (at TaskTimes, changes []logMutation, err error) {
	at, err = visitLogEntry(b, func(c logMutation) error {
		changes = append(changes, c)
		return nil
	})
	return at, changes, err
}

// visitLogEntry passes the mutations of a log entry to visit, and returns the entry's watermarks and processing time.
func visitLogEntry(b []byte, visit func(logMutation) error) (at TaskTimes, err error) {
	for _, t := range []*model.Timestamp{&at.Watermark, &at.Out, &at.Now} {
		v, n := binary.Varint(b)
		if n <= 0 {
			return at, errCorruptLog
		}
		*t, b = model.Timestamp(v), b[n:]
	}
	for len(b) > 0 && err == nil {
		c := logMutation{kind: b[0]}
		if c.key, b, err = cutLengthPrefixed(b[1:]); err != nil {
			return at, err
		}
		switch c.kind {
		case opDelete, opIdentity, opRunnerValue:
		case opDeleteRange, opPut:
			if c.value, b, err = cutLengthPrefixed(b); err != nil {
				return at, err
			}
		default:
			return at, errCorruptLog
		}
		err = visit(c)
	}
	return at, err
}

func cutLengthPrefixed(b []byte) (v, rest []byte, err error) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, errCorruptLog
	}
	return b[n : n+int(size) : n+int(size)], b[n+int(size):], nil
}

// keyRanges is a sorted list of disjoint, non-adjacent key ranges.
type keyRanges []logMutation

// add adds the range [start, end).
func (r *keyRanges) add(start, end []byte) {
	if bytes.Compare(start, end) >= 0 {
		return
	}
	list := *r
	lo, _ := slices.BinarySearchFunc(list, start, func(c logMutation, k []byte) int { return bytes.Compare(c.value, k) })
	hi := lo
	for hi < len(list) && bytes.Compare(list[hi].key, end) <= 0 {
		hi++
	}
	if lo < hi {
		start, end = slices.MinFunc([][]byte{start, list[lo].key}, bytes.Compare), slices.MaxFunc([][]byte{end, list[hi-1].value}, bytes.Compare)
	}
	*r = slices.Replace(list, lo, hi, logMutation{key: start, value: end})
}

// contains reports whether a range contains key.
func (r keyRanges) contains(key []byte) bool {
	i, found := slices.BinarySearchFunc(r, key, func(c logMutation, k []byte) int { return bytes.Compare(c.value, k) })
	if found { // the end of a range is exclusive
		i++
	}
	return i < len(r) && bytes.Compare(r[i].key, key) <= 0
}

// iterate iterates over the key-value pairs with keys in [start, end).
func (s *logState) iterate(start, end []byte) backend.Entries {
	lo, _ := s.find(start)
	hi, _ := s.find(end)
	return &logIterator{list: s.entries[lo:hi], pos: -1}
}

func (s *logState) find(key []byte) (int, bool) {
	return slices.BinarySearchFunc(s.entries, key, func(e logKeyValue, k []byte) int { return bytes.Compare(e.key, k) })
}

// logIterator implements [backend.Entries].
type logIterator struct {
	list []logKeyValue
	pos  int
}

func (e *logIterator) Next() bool { e.pos++; return e.pos < len(e.list) }

func (e *logIterator) Seek(key []byte) bool {
	e.pos = max(e.pos, 0)
	n, _ := slices.BinarySearchFunc(e.list[min(e.pos, len(e.list)):], key, func(e logKeyValue, k []byte) int { return bytes.Compare(e.key, k) })
	e.pos += n
	return e.pos < len(e.list)
}

func (e *logIterator) Key() []byte   { return e.list[e.pos].key }
func (e *logIterator) Value() []byte { return e.list[e.pos].value }
func (e *logIterator) Close() error  { return nil }
