package filesource

import (
	"bytes"
	"io"
	"slices"
	"sync"
)

// lineCounts caches the line numbers at known offsets in a source's files. For a new offset, counting starts at the
// nearest preceding cached offset, so that numbering the bad lines of all splits of a file reads the file only once. It
// is safe for concurrent use.
type lineCounts struct {
	mu            sync.Mutex
	offsetsByFile map[File][]lineOffset // sorted by offset
}

// A lineOffset records the number of line endings before an offset.
type lineOffset struct{ offset, lines int64 }

// linesBefore counts the line endings before offset. The file must be uncompressed.
func (c *lineCounts) linesBefore(f File, format lineFormat, offset int64) (int64, error) {
	from := c.nearestCached(f, offset)
	n, err := f.countLines(format, from.offset, offset)
	if err != nil {
		return 0, err
	}
	at := lineOffset{offset, from.lines + n}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.offsetsByFile == nil {
		c.offsetsByFile = map[File][]lineOffset{}
	}
	if i, found := slices.BinarySearchFunc(c.offsetsByFile[f], offset, compareLineOffset); !found {
		c.offsetsByFile[f] = slices.Insert(c.offsetsByFile[f], i, at)
	}
	return at.lines, nil
}

// nearestCached returns the last cached line count at or before offset, or the start of the file.
func (c *lineCounts) nearestCached(f File, offset int64) lineOffset {
	c.mu.Lock()
	defer c.mu.Unlock()
	cached := c.offsetsByFile[f]
	i, found := slices.BinarySearchFunc(cached, offset, compareLineOffset)
	switch {
	case found:
		return cached[i]
	case i > 0:
		return cached[i-1]
	}
	return lineOffset{}
}

func compareLineOffset(p lineOffset, offset int64) int {
	switch {
	case p.offset < offset:
		return -1
	case p.offset > offset:
		return 1
	}
	return 0
}

// countLines counts the line ends between two offsets of a file that is not compressed.
func (f File) countLines(format lineFormat, from, to int64) (n int64, err error) {
	file, err := f.store().open(f.Path)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	in := io.NewSectionReader(file, from, to-from)
	if format.crEndsLine || format.codeUnitSize() > 1 {
		return format.countLines(in)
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
