package filesource

import (
	"bytes"
	"cmp"

	"github.com/millrace/millrace/io/charset"
)

// A followed file may have NULs that nobody wrote. They are at its end if a copy has set the size first.
// They are at its beginning if it was truncated under a writer that does not append.

// writtenEnd returns where the NULs at the end of a plain file begin. It bisects, since they may be
// gigabytes, and each look asks.
func (c content) writtenEnd() (int64, error) {
	written, blank := int64(0), c.size // the end is between the two
	for end := blank; written < blank; end = min(blank, written+(blank-written)/2+sampleBytes) {
		b, reached, err := c.before(end, sampleBytes)
		if err != nil || reached != end {
			return 0, cmp.Or(err, errStale)
		}
		from := end - int64(len(b))
		switch n := len(bytes.TrimRight(b, "\x00")); {
		case n == 0:
			blank = from
		case n < len(b):
			return from + int64(n), nil
		default:
			written = end
		}
	}
	return blank, nil
}

// unitOf returns the bytes of a "\n" in a file that begins with head.
func (f *follower) unitOf(head []byte) int64 {
	stored, _ := f.files.Options.Text.marked(head)
	return int64(stored.unit())
}

// boundNULs hides the NULs at the end of the open file until it has settled. Then they are content.
func (f *follower) boundNULs(e *entry, head []byte) (content, error) {
	file := f.turn.file
	c := file.content
	if e.NULs == 0 {
		return c, nil
	}
	if file.unfinished {
		unit := f.unitOf(head) // in UTF-16, a NUL may be half of the last character
		c.size = min(c.size, (e.Size-e.NULs+unit-1)/unit*unit)
		return c, nil
	}
	m, err := c.mark(e.Size)
	if err != nil {
		return c, err
	}
	// A file may be filled while its time stays.
	if end, err := c.writtenEnd(); err != nil || end > e.Size-e.NULs {
		return c, cmp.Or(err, errStale)
	}
	if same, err := c.has(e.Mark); err != nil || !same {
		return c, cmp.Or(err, errStale)
	}
	e.Mark, e.NULs, file.known = m, 0, m
	return c, nil
}

// skipHole moves past the NULs at the beginning of a plain file, once something follows them.
func (f *follower) skipHole(e *entry, c content, head []byte) error {
	const least, step = "\x00\x00\x00\x00", 256 << 10 // fewer may be part of a character
	o := f.files.Options
	if e.Offset > 0 || o.OnlyComplete || o.Text.Encoding == charset.Bytes || f.store.remote() || !bytes.HasPrefix(head, []byte(least)) {
		return nil
	}
	for at := int64(0); at < c.size; at += step {
		n := min(step, c.size-at)
		b, reached, err := c.before(at+n, int(n))
		if err != nil || reached != at+n {
			return cmp.Or(err, errStale)
		}
		if rest := bytes.TrimLeft(b, "\x00"); len(rest) > 0 {
			if same, err := c.has(e.Mark); err != nil || !same {
				return cmp.Or(err, errStale)
			}
			unit := f.unitOf(head)
			e.Offset = (reached - int64(len(rest))) / unit * unit
			f.log.Warn("a file begins with NUL bytes, which are skipped; if it was truncated, let its writer open it for appending", "file", string(e.Path), "bytes", e.Offset)
			break
		}
	}
	return nil
}
