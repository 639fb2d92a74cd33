package parquetio

import (
	"errors"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go"
)

const batchValues = 512

// A columnReader iterates over the values of one leaf column in one row group. A value's bytes are owned by parquet-go
// and valid until the next value is read.
type columnReader struct {
	*schemaNode
	stored *cachedReader
	limits readLimits
	pages  parquet.Pages
	page   parquet.Page
	from   parquet.ValueReader // reads the current page; nil when the page is exhausted
	// values[at:] are decoded but not yet consumed.
	values []parquet.Value
	at     int
	// first is true until a value of the row group has been decoded.
	first bool
	// The string cache is non-nil only if the column is read into a string field.
	strings *dictionaryStringCache
	// dense holds the unread values of the current page if a rowReader reads them in bulk. In that case, c.from is nil.
	dense nullFreePage
}

var errTooFewValues = corruptError(errors.New("a column has fewer values than its row group has rows"))

func (c *columnReader) beginRowGroup(pages parquet.Pages) {
	if c.values == nil {
		c.values = make([]parquet.Value, batchValues)
	}
	c.pages, c.from, c.values, c.at = pages, nil, c.values[:0], 0
	c.first, c.dense = true, nullFreePage{}
}

// peek returns the next value. The error is errTooFewValues at the end of the row group.
func (c *columnReader) peek() (*parquet.Value, error) {
	if c.at < len(c.values) {
		return &c.values[c.at], nil
	}
	return c.refillAndPeek()
}

func (c *columnReader) refillAndPeek() (*parquet.Value, error) {
	if err := c.decodeMoreValues(); err != nil {
		return nil, fmt.Errorf("column %q: %w", c.path, err)
	}
	if len(c.values) == 0 {
		return nil, errTooFewValues
	}
	return &c.values[0], nil
}

// decodeMoreValues refills c.values, which stays empty at the end of the row group.
func (c *columnReader) decodeMoreValues() (err error) {
	defer c.stored.recoverCorruption(&err)
	for c.values, c.at = c.values[:0], 0; len(c.values) == 0 && c.pages != nil; {
		if c.from == nil {
			if err := c.nextPage(); err != nil || c.pages == nil {
				return err
			}
		}
		n, err := c.from.ReadValues(c.values[:batchValues])
		switch c.values = c.values[:n]; {
		case err == io.EOF:
			c.from = nil
		case err != nil:
			return err
		case n == 0:
			return io.ErrNoProgress
		}
	}
	if c.first && len(c.values) > 0 && c.values[0].RepetitionLevel() != 0 {
		return errors.New("a row group begins in the middle of a list")
	}
	if c.first = false; c.strings != nil {
		c.strings.loadBatchIndexes(c.values)
	}
	return nil
}

// nextPage opens the next page. At the end, it sets c.pages to nil.
func (c *columnReader) nextPage() (err error) {
	parquet.Release(c.page)
	if c.page, err = c.pages.ReadPage(); err == io.EOF {
		pages := c.pages
		c.pages = nil
		return pages.Close()
	} else if err != nil {
		return err
	}
	if c.from = c.page.Values(); c.strings != nil {
		c.strings.beginPage(c.page)
	}
	return nil
}

// continuesList reports whether the next value continues a list at repetition level rep or deeper.
func (c *columnReader) continuesList(rep int) (bool, error) {
	v, err := c.peek()
	if err == errTooFewValues {
		return false, nil
	}
	return err == nil && v.RepetitionLevel() >= rep, err
}

// skipRows discards n rows.
func (c *columnReader) skipRows(n int64) error {
	for range n {
		if _, err := c.peek(); err != nil {
			return err
		}
		for more := true; more; {
			var err error
			c.at++
			if more, err = c.continuesList(1); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkFullyConsumed checks that all values of the row group were consumed.
func (c *columnReader) checkFullyConsumed() error {
	var err error
	if c.dense.len == 0 {
		_, err = c.peek()
	}
	switch err {
	case errTooFewValues:
		return nil
	case nil:
		return corruptError(fmt.Errorf("column %q has more values than its row group has rows", c.path))
	}
	return err
}
