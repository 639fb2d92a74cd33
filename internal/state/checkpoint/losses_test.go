package checkpoint

import (
	"bytes"
	"testing"
)

func TestStoredLossesAreReadAndWritten(t *testing.T) {
	const body = `{"format":2,"transforms":[{"name":"Read","totals":{"dropped":3,"lost":{"file-removed":1800000000}}}]`
	m, err := decodeManifest([]byte(body + checksumTrailer([]byte(body))))
	if err != nil {
		t.Fatal(err)
	}
	if got := m.Transforms[0].Totals; got.Dropped != 3 || got.Lost["file-removed"] != 1_800_000_000 {
		t.Errorf("got the totals %+v", got)
	}

	encoded, err := m.encode()
	if compact := bytes.Join(bytes.Fields(encoded), nil); err != nil || !bytes.Contains(compact, []byte(`"lost":{"file-removed":1800000000}`)) {
		t.Errorf("got the error %v and the manifest\n%s", err, encoded)
	}
}
