package sideinput

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A sideInputBatchCoder encodes the Records of a side input.
type sideInputBatchCoder struct {
	headerCoder *coder.Untyped // coder for sideHead
	valueCoder  *coder.Untyped
	decode      engine.ValueDecoder // decodes one value
}

func (c *sideInputBatchCoder) Schema() *coder.Schema { return c.valueCoder.Schema() }

func (c *sideInputBatchCoder) From(stored *coder.Schema) (engine.BatchCoder, error) {
	decode, err := engine.MigratingDecoder(c.valueCoder, stored)
	return &sideInputBatchCoder{c.headerCoder, c.valueCoder, decode}, err
}

// A sideHead is the header that precedes each side input value on the wire.
type sideHead struct {
	Has  bool // the record has an element in addition to its retractions
	Back int  // number of retractions that precede the element
	Meta model.Meta
}

func newSideInputBatchCoder(element reflect.Type) (engine.BatchCoder, error) {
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
	rows := batch.(*engine.Records[sideInputRecord]).Rows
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
	rows, ok := spare.(*engine.Records[sideInputRecord])
	if !ok {
		rows = new(engine.Records[sideInputRecord])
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
