package parquetio

import (
	"errors"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go"
)

const valuesPerBatch = 512

// A columnReader iterates over the values of one leaf column in one row group. A value's bytes are owned by parquet-go
// and valid until the next value is read.
type columnReader struct {
	*schemaNode
	fileReader *cachedReader
	limits     readLimits
	pages      parquet.Pages
	page       parquet.Page
	pageValues parquet.ValueReader // reads the current page; nil when the page is exhausted
	// values[nextValueIndex:] are decoded but not yet consumed.
	values         []parquet.Value
	nextValueIndex int
	// atRowGroupStart is true until a value of the row group has been decoded.
	atRowGroupStart bool
	// The string cache is non-nil only if the column is read into a string field.
	stringCache *dictionaryStringCache
	// bulkPage holds the unread values of the current page if a rowReader reads them in bulk. In that case, c.pageValues is nil.
	bulkPage nullFreePage
	// flat is set if a vectorReader reads the column in bulk. It then replaces pages and values.
	flat *flatColumn
}

var errTooFewValues = corruptError(errors.New("a column has fewer values than its row group has rows"))

func (c *columnReader) beginRowGroup(pages parquet.Pages) {
	if c.values == nil {
		c.values = make([]parquet.Value, valuesPerBatch)
	}
	c.pages, c.pageValues, c.values, c.nextValueIndex = pages, nil, c.values[:0], 0
	c.atRowGroupStart, c.bulkPage = true, nullFreePage{}
}

// peek returns the next value. The error is errTooFewValues at the end of the row group.
func (c *columnReader) peek() (*parquet.Value, error) {
	if c.nextValueIndex < len(c.values) {
		return &c.values[c.nextValueIndex], nil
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
	defer c.fileReader.recoverCorruption(&err)
	for c.values, c.nextValueIndex = c.values[:0], 0; len(c.values) == 0 && c.pages != nil; {
		if c.pageValues == nil {
			if err := c.nextPage(); err != nil || c.pages == nil {
				return err
			}
		}
		n, err := c.pageValues.ReadValues(c.values[:valuesPerBatch])
		switch c.values = c.values[:n]; {
		case err == io.EOF:
			c.pageValues = nil
		case err != nil:
			return err
		case n == 0:
			return io.ErrNoProgress
		}
	}
	if c.atRowGroupStart && len(c.values) > 0 && c.values[0].RepetitionLevel() != 0 {
		return errors.New("a row group begins in the middle of a list")
	}
	if c.atRowGroupStart = false; c.stringCache != nil {
		c.stringCache.loadBatchIndexes(c.values)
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
	if c.pageValues = c.page.Values(); c.stringCache != nil {
		c.stringCache.beginPage(c.page)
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
			c.nextValueIndex++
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
	if c.flat != nil {
		err = c.flat.openPage()
	} else if c.bulkPage.len == 0 {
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
