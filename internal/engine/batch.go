package engine

import (
	"reflect"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A BatchCoder encodes and decodes the batches of an exchange port for runners whose tasks span several processes.
// It is immutable and safe for concurrent use.
type BatchCoder interface {
	// Append appends the encoding of a batch.
	Append(dst []byte, batch any) ([]byte, error)
	// Decode decodes src, which must hold exactly one encoded batch. If spare is not nil, it is an empty batch to
	// reuse.
	Decode(src []byte, spare any) (batch any, rows int, err error)
	// Schema describes the encoding of the batch's records.
	Schema() *coder.Schema
	// From returns a coder that decodes batches written by another version of the pipeline. The argument is the schema
	// that the other version used.
	From(stored *coder.Schema) (BatchCoder, error)
}

// A decoder is the Decode method of a coder or of a schema migration.
type decoder func(src []byte, v any) (rest []byte, err error)

func migratingDecoder(valueCoder *coder.Untyped, stored *coder.Schema) (decoder, error) {
	m, err := valueCoder.From(stored)
	if err != nil {
		return nil, err
	}
	return m.Decode, nil
}

// SendsAccumulators reports whether the batches of exchange n carry accumulators instead of elements.
func SendsAccumulators(n *model.Node) bool {
	combines := exchangeOf(n).liftedBatch != nil
	return combines && usesCombinerLifting(n)
}

// NewBatchCoder returns the coder for the batches of one port of exchange n. The error identifies the part of the
// record type that cannot be encoded.
func NewBatchCoder(n *model.Node, port int) (BatchCoder, error) {
	batch := n.Spec.(ExchangeSpec).Batch(n, port)
	if s, ok := batch.(sideInputBatchType); ok {
		return newSideInputBatchCoder(s.element)
	}
	// Use reflection on the row type to avoid instantiating generic code for each type.
	records := reflect.TypeOf(batch).Elem()
	rows, err := coder.ForRows(records.Field(0).Type)
	if err != nil {
		return nil, err
	}
	return &recordBatchCoder{records, rows, rows.Decode}, nil
}

// A recordBatchCoder encodes Records.
type recordBatchCoder struct {
	recordsType reflect.Type
	rowsCoder   *coder.Untyped // coder for the Rows slice
	decode      decoder
}

func (c *recordBatchCoder) Schema() *coder.Schema { return c.rowsCoder.Schema() }

func (c *recordBatchCoder) From(stored *coder.Schema) (BatchCoder, error) {
	decode, err := migratingDecoder(c.rowsCoder, stored)
	return &recordBatchCoder{c.recordsType, c.rowsCoder, decode}, err
}

func (c *recordBatchCoder) Append(dst []byte, batch any) ([]byte, error) {
	records := reflect.ValueOf(batch).Elem()
	dst, err := c.rowsCoder.Append(dst, records.Field(0).Addr().Interface())
	if err != nil {
		return dst, err
	}
	return records.Field(1).Addr().Interface().(*Updates).encode(dst), nil
}

func (c *recordBatchCoder) Decode(src []byte, spare any) (batch any, rows int, err error) {
	v := reflect.ValueOf(spare)
	if spare == nil {
		v = reflect.New(c.recordsType)
	}
	list := v.Elem().Field(0)
	rest, err := c.decode(src, list.Addr().Interface())
	if err != nil {
		return nil, 0, err
	}
	if err := v.Elem().Field(1).Addr().Interface().(*Updates).decode(rest, list.Len()); err != nil {
		return nil, 0, err
	}
	return v.Interface(), list.Len(), nil
}

// A sideInputBatchType describes the batches of a side input. Their records hold pointers to the side input's elements.
// [ExchangeSpec.Batch] returns a sideInputBatchType for each input port that is a side input.
type sideInputBatchType struct{ element reflect.Type }

// A sideInputBatchCoder encodes the Records of a side input.
type sideInputBatchCoder struct {
	headerCoder *coder.Untyped // coder for sideHead
	valueCoder  *coder.Untyped
	decode      decoder // decodes one value
}

func (c *sideInputBatchCoder) Schema() *coder.Schema { return c.valueCoder.Schema() }

func (c *sideInputBatchCoder) From(stored *coder.Schema) (BatchCoder, error) {
	decode, err := migratingDecoder(c.valueCoder, stored)
	return &sideInputBatchCoder{c.headerCoder, c.valueCoder, decode}, err
}

// A sideHead is the header that precedes each side input value on the wire.
type sideHead struct {
	Has  bool // the record has an element in addition to its retractions
	Back int  // number of retractions that precede the element
	Meta model.Meta
}

func newSideInputBatchCoder(element reflect.Type) (BatchCoder, error) {
	head, err := coder.ForType(reflect.TypeFor[sideHead]())
	if err != nil {
		return nil, err
	}
	value, err := coder.ForType(element)
	if err != nil {
		return nil, err
	}
	return &sideInputBatchCoder{head, value, value.Decode}, nil
}

func (c *sideInputBatchCoder) Append(dst []byte, batch any) (_ []byte, err error) {
	rows := batch.(*Records[sideInputRecord]).Rows
	for i := range rows {
		r := &rows[i]
		if dst, err = c.headerCoder.Append(dst, &sideHead{r.hasElement, len(r.retractions), r.meta}); err != nil {
			return dst, err
		}
		for j := range r.retractions {
			if dst, err = c.headerCoder.Append(dst, &sideHead{Has: true, Meta: r.retractions[j].meta}); err != nil {
				return dst, err
			}
			if dst, err = c.valueCoder.Append(dst, r.retractions[j].v); err != nil {
				return dst, err
			}
		}
		if r.hasElement {
			if dst, err = c.valueCoder.Append(dst, r.v); err != nil {
				return dst, err
			}
		}
	}
	return dst, nil
}

func (c *sideInputBatchCoder) Decode(src []byte, spare any) (batch any, n int, err error) {
	rows, ok := spare.(*Records[sideInputRecord])
	if !ok {
		rows = new(Records[sideInputRecord])
	}
	for len(src) > 0 {
		var h sideHead
		if src, err = c.headerCoder.Decode(src, &h); err != nil {
			return nil, 0, err
		}
		r := sideInputRecord{hasElement: h.Has, sideInputElement: sideInputElement{meta: h.Meta}}
		for range h.Back {
			var b sideHead
			if src, err = c.headerCoder.Decode(src, &b); err != nil {
				return nil, 0, err
			}
			e := sideInputElement{meta: b.Meta}
			if e.v, src, err = c.decodeValue(src); err != nil {
				return nil, 0, err
			}
			r.retractions = append(r.retractions, e)
		}
		if h.Has {
			if r.v, src, err = c.decodeValue(src); err != nil {
				return nil, 0, err
			}
		}
		rows.Rows = append(rows.Rows, r)
	}
	return rows, len(rows.Rows), nil
}

func (c *sideInputBatchCoder) decodeValue(src []byte) (v any, rest []byte, err error) {
	v = reflect.New(c.valueCoder.Type()).Interface()
	rest, err = c.decode(src, v)
	return v, rest, err
}
