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

// A ValueDecoder is the Decode method of a coder or of a schema migration.
type ValueDecoder func(src []byte, v any) (rest []byte, err error)

// MigratingDecoder returns the decoder for values that were encoded with the stored schema.
func MigratingDecoder(valueCoder *coder.Untyped, stored *coder.Schema) (ValueDecoder, error) {
	m, err := valueCoder.From(stored)
	if err != nil {
		return nil, err
	}
	return m.Decode, nil
}

// SendsAccumulators reports whether the batches of exchange n carry accumulators instead of elements.
func SendsAccumulators(n *model.Node) bool {
	combines := ExchangeOf(n).LiftedBatch != nil
	return combines && IsLifted(n)
}

// NewBatchCoder returns the coder for the batches of one port of exchange n. The error identifies the part of the
// record type that cannot be encoded.
func NewBatchCoder(n *model.Node, port int) (BatchCoder, error) {
	batch := n.Spec.(ExchangeSpec).Batch(n, port)
	if s, ok := batch.(SidePort); ok {
		return s.NewCoder()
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
	decode      ValueDecoder
}

func (c *recordBatchCoder) Schema() *coder.Schema { return c.rowsCoder.Schema() }

func (c *recordBatchCoder) From(stored *coder.Schema) (BatchCoder, error) {
	decode, err := MigratingDecoder(c.rowsCoder, stored)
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
