package fnengine

import (
	"encoding/binary"
	"fmt"
)

// A KV is a timestamped pair of strings, the element type of a [Stage].
type KV struct {
	Time       int64 // milliseconds since 1970
	Key, Value string
}

// A Timer is a timer that a worker has set or cleared, or that is to be fired.
type Timer struct {
	Key, Tag   string
	Clear      bool
	Fire, Hold int64
}

func appendTime(b []byte, ms int64) []byte {
	return binary.BigEndian.AppendUint64(b, uint64(ms)+1<<63)
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// Encode encodes elements as windowed values: a timestamp, the global window (zero bytes) and a pane.
func Encode(elements ...KV) (b []byte) {
	for i, e := range elements {
		b = append(appendTime(b, e.Time), 0, 0, 0, 1)
		switch i % 3 { // exercise all three pane encodings
		case 0:
			b = append(b, 0x0f)
		case 1:
			b = append(b, 0x14, 0x81, 0x02)
		default:
			b = append(b, 0x24, 0x03, 0x04)
		}
		b = appendString(appendString(b, e.Key), e.Value)
	}
	return b
}

// EncodeTimers encodes timers.
func EncodeTimers(timers ...Timer) (b []byte) {
	for _, t := range timers {
		b = append(appendString(appendString(b, t.Key), t.Tag), 0, 0, 0, 1)
		if t.Clear {
			b = append(b, 1)
			continue
		}
		b = append(appendTime(appendTime(append(b, 0), t.Fire), t.Hold), 0x0f)
	}
	return b
}

// A decoder reads a worker's output. It panics on malformed output, which fails the test.
type decoder struct{ b []byte }

func (d *decoder) readBytes(n int) []byte {
	if n > len(d.b) {
		panic(fmt.Sprintf("fnengine: the worker sent %d bytes, want %d", len(d.b), n))
	}
	out := d.b[:n]
	d.b = d.b[n:]
	return out
}

func (d *decoder) readTime() int64 { return int64(binary.BigEndian.Uint64(d.readBytes(8)) - 1<<63) }

func (d *decoder) readString() string {
	n, k := binary.Uvarint(d.b)
	if k <= 0 {
		panic("fnengine: the worker sent an invalid length prefix")
	}
	d.readBytes(k)
	return string(d.readBytes(int(n)))
}

func (d *decoder) expectBytes(description string, bytes ...byte) {
	if got := d.readBytes(len(bytes)); string(got) != string(bytes) {
		panic(fmt.Sprintf("fnengine: the worker sent unexpected bytes %x for %s", got, description))
	}
}

// Decode decodes elements.
func Decode(b []byte) (out []KV) {
	for d := (&decoder{b}); len(d.b) > 0; {
		e := KV{Time: d.readTime()}
		d.expectBytes("windows and pane", 0, 0, 0, 1, 0x0f)
		e.Key, e.Value = d.readString(), d.readString()
		out = append(out, e)
	}
	return out
}

// DecodeTimers decodes timers.
func DecodeTimers(b []byte) (out []Timer) {
	for d := (&decoder{b}); len(d.b) > 0; {
		t := Timer{Key: d.readString(), Tag: d.readString()}
		d.expectBytes("windows", 0, 0, 0, 1)
		if t.Clear = d.readBytes(1)[0] == 1; !t.Clear {
			t.Fire, t.Hold = d.readTime(), d.readTime()
			d.expectBytes("a pane", 0x0f)
		}
		out = append(out, t)
	}
	return out
}
