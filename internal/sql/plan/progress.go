package plan

import (
	"sync/atomic"

	"github.com/millrace/millrace/internal/sql/columnar"
	"github.com/millrace/millrace/internal/sql/vector"
	"github.com/millrace/millrace/model"
)

// Progress describes the sources whose elements are not rows, by their names. Its methods may be called from any goroutine
// once the script has been built.
type Progress struct {
	rows       map[string]*atomic.Int64
	isInternal map[string]bool
}

// Progress returns the description of the sources of a pipeline that c has built.
func (c *Catalog) Progress(p *model.Pipeline) *Progress {
	if c.pipelines[p] == nil {
		return new(Progress)
	}
	return &c.pipelines[p].progress
}

func (b *builder) progress() *Progress {
	p := &b.sharedIn(b.pipeline).progress
	if p.rows == nil {
		p.rows = map[string]*atomic.Int64{}
		p.isInternal = map[string]bool{}
	}
	return p
}

// Rows returns how many rows a source has read in the given number of elements.
func (p *Progress) Rows(source string, elements int64) int64 {
	if rows := p.rows[source]; rows != nil {
		return rows.Load()
	}
	return elements
}

// IsInternal reports whether a source only starts the partitions of an operator.
func (p *Progress) IsInternal(source string) bool { return p.isInternal[source] }

// countRows returns the stages that count the rows of a source of batches. There are none if another branch
// already counts that source.
func (p *Progress) countRows(source string) []columnar.Stage {
	if p.rows[source] != nil {
		return nil
	}
	rows := new(atomic.Int64)
	p.rows[source] = rows
	return []columnar.Stage{func(next columnar.Sink) columnar.Sink {
		return func(b *vector.Batch) {
			rows.Add(int64(b.Len))
			next(b)
		}
	}}
}
