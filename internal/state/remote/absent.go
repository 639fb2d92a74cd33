package remote

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
)

// errAbsent indicates that an object is confirmed missing. It is the only error that may lead to an irreversible
// action: restoring an older checkpoint, deleting objects or claiming the prefix.
var errAbsent = errors.New("object does not exist")

// getIfPresent calls get to read an object and returns errAbsent if a listing confirms that it is missing.
// [fs.ErrNotExist] alone is not proof, because object stores also return it for denied or failed reads.
func (p bucketPrefix) getIfPresent(ctx context.Context, name string, get func() error) error {
	const tries = 2 // another process may create the object between the get call and the listing
	var err error
	for range tries {
		if err = get(); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		listed, listing := p.hasObject(ctx, name)
		if listing != nil {
			return fmt.Errorf("cannot read %s (%w), and cannot determine whether it exists: %w", name, err, listing)
		}
		if !listed {
			return fmt.Errorf("%s: %w", name, errAbsent)
		}
	}
	return fmt.Errorf("%s exists but cannot be read; check the program's permissions: %w", name, err)
}

// hasObject reports whether a listing includes the object.
func (p bucketPrefix) hasObject(ctx context.Context, name string) (bool, error) {
	for o, err := range p.List(ctx, name) {
		if err != nil || o.Name == name {
			return err == nil, err
		}
	}
	return false, nil
}
