package schemaregistry

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"
)

// A Version is another version in the subject of a schema.
type Version struct {
	ID int
	// Schemas has the references of the version, followed by its own schema.
	Schemas   []Schema
	IsEarlier bool
}

// OtherVersions returns the other versions in the subject of the schema with an ID: the earlier ones from the nearest, then
// the later ones from the nearest, and then the deleted ones in that order. A new version therefore never precedes one that
// is in use. If the schema has several subjects, the first of the preferred ones counts, or else the first by name.
func (r *Client) OtherVersions(ctx context.Context, id int, preferred []string) ([]Version, error) {
	withDeleted := sr.WithParams(ctx, sr.ShowDeleted)
	uses, err := r.API.SchemaVersionsByID(withDeleted, id)
	if err != nil || len(uses) == 0 {
		return nil, err
	}
	own := preferredUse(uses, preferred)

	numbers, err := r.API.SubjectVersions(withDeleted, own.Subject)
	if err != nil {
		return nil, err
	}
	live, err := r.API.SubjectVersions(ctx, own.Subject)
	if err != nil && ErrorCode(err) != sr.ErrSubjectNotFound.Code {
		return nil, err
	}
	slices.Sort(numbers)
	earlier, _ := slices.BinarySearch(numbers, own.Version)
	slices.Reverse(numbers[:earlier])

	var versions, deleted []Version
	for _, number := range numbers {
		if number == own.Version {
			continue
		}
		v, err := r.version(withDeleted, sr.SubjectVersion{Subject: own.Subject, Version: number})
		v.IsEarlier = number < own.Version
		switch isLive := slices.Contains(live, number); {
		case !isLive && IsRefusal(err): // its references may be gone
		case err != nil:
			return nil, err
		case v.Schemas == nil:
		case isLive:
			versions = append(versions, v)
		default:
			deleted = append(deleted, v)
		}
	}
	return append(versions, deleted...), nil
}

func preferredUse(uses []sr.SubjectVersion, preferred []string) sr.SubjectVersion {
	slices.SortFunc(uses, func(a, b sr.SubjectVersion) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), a.Version-b.Version)
	})
	for _, subject := range preferred {
		if i := slices.IndexFunc(uses, func(u sr.SubjectVersion) bool { return u.Subject == subject }); i >= 0 {
			return uses[i]
		}
	}
	return uses[0]
}

// version fetches a version once. It has no schemas if its type is not that of the client.
func (r *Client) version(ctx context.Context, key sr.SubjectVersion) (Version, error) {
	if v, ok := r.versions[key]; ok {
		return v, nil
	}
	found, err := r.API.SchemaByVersion(ctx, key.Subject, key.Version)
	v := Version{ID: found.ID}
	if err == nil && found.Type == r.Type {
		v.Schemas, err = r.WithReferences(ctx, found.Schema)
	}
	if err != nil {
		return v, err
	}
	if r.versions == nil {
		r.versions = map[sr.SubjectVersion]Version{}
	}
	r.versions[key] = v
	return v, nil
}

// IsRefusal reports whether the registry lacks a resource or forbids it, as opposed to being unavailable.
func IsRefusal(err error) bool {
	response, ok := errors.AsType[*sr.ResponseError](err)
	refusals := []int{http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotImplemented}
	return ok && slices.Contains(refusals, response.StatusCode)
}
