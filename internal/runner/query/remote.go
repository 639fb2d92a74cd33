package query

import (
	"encoding/json"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/queryable"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/runners"
)

// This file serializes lookups and their results for other processes, which must use the same types.

type wireLookup struct {
	Table  string
	Prefix []byte // may be invalid UTF-8
	Limit  int
	// Keys holds the query's encoded Key, From and To, in that order. Each one that is set starts with a marker byte,
	// because an encoded key may be empty.
	Keys [3][]byte
}

type wirePartialResult struct {
	Watermark int64
	Rows      []wireRow
}

type wireRow struct {
	Key, Value            []byte
	Timestamp, Start, End int64
}

// Encode serializes l for [Decode].
func (l *Lookup) Encode() ([]byte, error) {
	sent := wireLookup{Table: l.table.Table, Prefix: []byte(l.prefix), Limit: l.limit}
	return encode(&sent, func() (err error) {
		for i, key := range []any{l.key, l.from, l.to} {
			if key != nil && err == nil {
				sent.Keys[i], err = l.table.Keys.Append([]byte{1}, key)
			}
		}
		return err
	})
}

// Decode deserializes a lookup from another process.
func Decode(pl *plan.Plan, b []byte) (l *Lookup, err error) {
	var sent wireLookup
	err = decode(b, &sent, func() (err error) {
		if l, err = New(pl, runners.Query{Table: sent.Table, Prefix: string(sent.Prefix), Limit: sent.Limit}); err != nil {
			return err
		}
		for i, key := range []*any{&l.key, &l.from, &l.to} {
			if len(sent.Keys[i]) > 0 && err == nil {
				*key, err = decodeValue(l.table.Keys, sent.Keys[i][1:])
			}
		}
		return err
	})
	return l, err
}

// EncodePartialResult serializes f for DecodePartialResult.
func (l *Lookup) EncodePartialResult(f PartialResult) ([]byte, error) {
	sent := wirePartialResult{Watermark: int64(f.watermark)}
	return encode(&sent, func() (err error) {
		for _, r := range f.rows {
			row := wireRow{Timestamp: int64(r.Timestamp), Start: int64(r.Window.Start), End: int64(r.Window.End)}
			if row.Key, err = l.table.Keys.Append(nil, r.Key); err != nil {
				return err
			}
			if row.Value, err = l.table.Values.Append(nil, r.Value); err != nil {
				return err
			}
			sent.Rows = append(sent.Rows, row)
		}
		return nil
	})
}

// DecodePartialResult deserializes a partial result from another process.
func (l *Lookup) DecodePartialResult(b []byte) (f PartialResult, err error) {
	var sent wirePartialResult
	err = decode(b, &sent, func() (err error) {
		f.watermark = model.Timestamp(sent.Watermark)
		for _, r := range sent.Rows {
			row := queryable.Row{Timestamp: model.Timestamp(r.Timestamp), Window: model.Window{Start: model.Timestamp(r.Start), End: model.Timestamp(r.End)}}
			if row.Key, err = decodeValue(l.table.Keys, r.Key); err != nil {
				return err
			}
			if row.Value, err = decodeValue(l.table.Values, r.Value); err != nil {
				return err
			}
			f.rows = append(f.rows, row)
		}
		return nil
	})
	return f, err
}

// encode calls the given function to populate v, and returns v as JSON. The function may run user coders, so a panic in
// it is returned as an error.
func encode(v any, fill func() error) ([]byte, error) {
	if err := engine.CallWithRecover(fill); err != nil {
		return nil, err
	}
	return json.Marshal(v)
}

func decode(b []byte, into any, process func() error) error {
	if err := json.Unmarshal(b, into); err != nil {
		return err
	}
	return engine.CallWithRecover(process)
}

func decodeValue(valueCoder *coder.Untyped, b []byte) (any, error) {
	p := reflect.New(valueCoder.Type()).Interface()
	_, err := valueCoder.Decode(b, p)
	return p, err
}
