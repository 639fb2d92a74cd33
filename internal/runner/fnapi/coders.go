package fnapi

import (
	"fmt"

	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
)

// An encodedLenFunc returns the length of the encoded value at the beginning of b. It is built from the definition of a
// coder in a ProcessBundleDescriptor.
type encodedLenFunc func(b []byte) (int, error)

// leafCoderLenFuncs holds the length functions of the leaf coders, for their nested encoding.
var leafCoderLenFuncs = map[string]encodedLenFunc{
	"beam:coder:bytes:v1":         skipBytes,
	"beam:coder:string_utf8:v1":   skipBytes,
	"beam:coder:length_prefix:v1": skipBytes, // regardless of the component coder
	"beam:coder:varint:v1":        skipVarint,
	"beam:coder:double:v1":        fixedLenFunc(8),
	"beam:coder:bool:v1":          fixedLenFunc(1),
	"beam:coder:global_window:v1": fixedLenFunc(0),
}

func fixedLenFunc(n int) encodedLenFunc {
	return func(b []byte) (int, error) {
		if len(b) < n {
			return 0, errTruncated
		}
		return n, nil
	}
}

// maxCoderDepth limits the nesting of coders, which guards against cycles.
const maxCoderDepth = 32

func newEncodedLenFunc(coders map[string]*pipepb.Coder, id string, depth int) (encodedLenFunc, error) {
	c := coders[id]
	if c == nil {
		return nil, fmt.Errorf("fnapi: the descriptor refers to the undefined coder %q", id)
	}
	if depth > maxCoderDepth {
		return nil, fmt.Errorf("fnapi: the coder %q is nested more than %d deep", id, maxCoderDepth)
	}
	urn := c.GetSpec().GetUrn()
	if s := leafCoderLenFuncs[urn]; s != nil {
		return s, nil
	}
	if urn != "beam:coder:kv:v1" {
		return nil, fmt.Errorf("fnapi: the runner sends elements with the unsupported coder %s", urn)
	}
	var parts []encodedLenFunc
	for _, part := range c.GetComponentCoderIds() {
		s, err := newEncodedLenFunc(coders, part, depth+1)
		if err != nil {
			return nil, err
		}
		parts = append(parts, s)
	}
	return func(b []byte) (n int, err error) {
		for _, part := range parts {
			k, err := part(b[n:])
			if err != nil {
				return 0, err
			}
			n += k
		}
		return n, nil
	}, nil
}

// requireGlobalWindowCoder returns an error unless the coder encodes global windows.
func requireGlobalWindowCoder(coders map[string]*pipepb.Coder, id string) error {
	if urn := coders[id].GetSpec().GetUrn(); urn != "beam:coder:global_window:v1" {
		return fmt.Errorf("fnapi: the runner uses the window coder %q, but this worker supports only the global window", urn)
	}
	return nil
}
