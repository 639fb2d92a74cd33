package checkpoint

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"time"

	"github.com/millrace/millrace/model"
)

// EncodeTransforms returns the JSON that a manifest has for its transforms, for the runners without manifests. It is
// compressed with gzip, because that of a long script would exceed the size of a Kafka record.
func EncodeTransforms(all []Transform) ([]byte, error) {
	text, err := json.Marshal(mapSlice(all, encodeTransform))
	if err != nil {
		return nil, err
	}

	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	if _, err := w.Write(text); err != nil {
		return nil, err
	}
	err = w.Close()
	return compressed.Bytes(), err
}

// DecodeTransforms decodes a result of [EncodeTransforms].
func DecodeTransforms(compressed []byte) ([]Transform, error) {
	r, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	var all []encodedTransform
	err = json.Unmarshal(text, &all)
	return mapSlice(all, decodeTransform), err
}

func encodeTransform(t Transform) encodedTransform {
	e := encodedTransform{binaryString(t.Name), binaryString(t.Kind), binaryString(t.Windows), binaryString(t.Site), binaryString(t.Description), binaryString(t.Target), binaryString(t.Trigger), int64(t.Lateness), nil, mapSlice(t.Marks, func(m string) binaryString { return binaryString(m) }), t.Inputs, t.Totals, t.Columns, t.History}
	if micros := timestampMicros(t.ExpiredUntil); t.ExpiredUntil > model.MinTimestamp {
		e.ExpiredUntil = &micros
	}
	return e
}

func decodeTransform(t encodedTransform) Transform {
	out := Transform{
		Name: string(t.Name), Kind: string(t.Kind), Site: string(t.Site), Description: string(t.Description), Target: string(t.Target),
		Windows: string(t.Windows), Trigger: string(t.Trigger), Lateness: time.Duration(t.Lateness), ExpiredUntil: model.MinTimestamp,
		Marks: mapSlice(t.Marks, func(m binaryString) string { return string(m) }), Inputs: t.Inputs, Totals: t.Totals, Columns: t.Columns, History: t.History,
	}
	if t.ExpiredUntil != nil {
		out.ExpiredUntil = model.Timestamp(*t.ExpiredUntil)
	}
	return out
}
