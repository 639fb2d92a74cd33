package filesource

import (
	"errors"
	"io"
	"math"
	"strings"
	"testing"
)

func TestARefusedLineIsSkippedOnlyIfReadingContinues(t *testing.T) {
	const length = 1 << 20
	content := strings.NewReader(strings.Repeat("x", length) + "\nnext\n")
	c := newCursor(content, 0, math.MaxInt64, 100, 1000)

	_, err := c.NextLine()
	c.RefuseLine()
	if _, isLong := errors.AsType[*TooLongError](err); !isLong || content.Len() < length-2000 {
		t.Fatalf("got %v with %d bytes left", err, content.Len())
	}
	if line, err := c.NextLine(); string(line) != "next" || err != nil || c.lineCount != 2 {
		t.Errorf("line %d is %.20q, with %v", c.lineCount, line, err)
	}
}

func TestASplitWithinALineIsReadOnlyToItsOwnEnd(t *testing.T) {
	const length, splitEnd = 1 << 20, 1000
	content := strings.NewReader(strings.Repeat("x", length) + "\nnext\n")
	c := newCursor(content, 0, splitEnd, 100, length)

	if err := c.discardUpTo(splitEnd); err != nil || content.Len() < length-2*splitEnd {
		t.Fatalf("got %v with %d bytes left", err, content.Len())
	}
	if line, err := c.NextLine(); err != io.EOF {
		t.Errorf("the split has the line %.20q, with %v", line, err)
	}
}
