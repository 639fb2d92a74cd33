package filesource

import (
	"bytes"
	"io"
	"slices"
	"sync"
)

// lineCounts knows the line numbers of some places in the files of a source. A place that is not
// known is counted from the nearest one in front of it. So a file is read once for all the bad
// lines in its many splits, and not once for each. It is safe for concurrent use.
type lineCounts struct {
	mu    sync.Mutex
	known map[File][]linePlace // by offset
}

// A linePlace says how many line ends are in front of an offset.
type linePlace struct{ offset, lines int64 }

// before counts the line ends in front of offset. The file must not be compressed.
func (c *lineCounts) before(f File, form form, offset int64) (int64, error) {
	from := c.nearest(f, offset)
	n, err := f.countLines(form, from.offset, offset)
	if err != nil {
		return 0, err
	}
	at := linePlace{offset, from.lines + n}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known == nil {
		c.known = map[File][]linePlace{}
	}
	if i, found := slices.BinarySearchFunc(c.known[f], offset, byOffset); !found {
		c.known[f] = slices.Insert(c.known[f], i, at)
	}
	return at.lines, nil
}

// nearest returns the last known place up to offset, or the start of the file.
func (c *lineCounts) nearest(f File, offset int64) linePlace {
	c.mu.Lock()
	defer c.mu.Unlock()
	places := c.known[f]
	i, found := slices.BinarySearchFunc(places, offset, byOffset)
	switch {
	case found:
		return places[i]
	case i > 0:
		return places[i-1]
	}
	return linePlace{}
}

func byOffset(p linePlace, offset int64) int {
	switch {
	case p.offset < offset:
		return -1
	case p.offset > offset:
		return 1
	}
	return 0
}

// countLines counts the line ends between two offsets of a file that is not compressed.
func (f File) countLines(form form, from, to int64) (n int64, err error) {
	file, err := f.store().open(f.Path)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	in := io.NewSectionReader(file, from, to-from)
	if form.cr || form.unit() > 1 {
		return form.countLines(in)
	}
	buf := make([]byte, bufferBytes)
	for {
		k, err := in.Read(buf)
		n += int64(bytes.Count(buf[:k], []byte{'\n'}))
		if err == io.EOF {
			return n, nil
		}
		if err != nil {
			return 0, err
		}
	}
}
