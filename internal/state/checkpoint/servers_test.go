package checkpoint

import (
	"reflect"
	"testing"
)

// An empty history differs from a missing one, which trusts every address.
func TestStoredServersAreRead(t *testing.T) {
	for body, want := range map[string][]string{
		`{"format":2,"servers":["reached db:5432","wrote db:5432"]`: {"reached db:5432", "wrote db:5432"},
		`{"format":2,"servers":[]`:                                  {},
		`{"format":2`:                                               nil,
	} {
		m, err := decodeManifest([]byte(body + checksumTrailer([]byte(body))))
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(m.Servers, want) {
			t.Errorf("%s has the servers %#v, want %#v", body, m.Servers, want)
		}
	}
}
