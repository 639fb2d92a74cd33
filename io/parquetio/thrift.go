package parquetio

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go/encoding/thrift"
)

// A thriftScanner walks over Thrift's compact protocol without allocating.
type thriftScanner struct {
	rest []byte
	// entries counts the list elements skipped so far. Elements of lists nested more than two levels deep are not
	// counted.
	entries int
}

// skip discards a value of type t. It returns io.ErrUnexpectedEOF if the value is incomplete.
func (s *thriftScanner) skip(t thrift.Type, depth int) (err error) {
	if depth > maxThriftDepth {
		return errors.New("the metadata is nested too deeply")
	}
	var n uint64
	switch t {
	case thrift.TRUE, thrift.FALSE, thrift.I8:
		_, err = s.readBytes(1)
	case thrift.I16, thrift.I32, thrift.I64:
		_, err = s.readVarint()
	case thrift.DOUBLE:
		_, err = s.readBytes(8)
	case thrift.UUID:
		_, err = s.readBytes(16)
	case thrift.BINARY:
		if n, err = s.readVarint(); err == nil {
			_, err = s.readBytes(n)
		}
	case thrift.LIST, thrift.SET:
		err = s.skipList(depth)
	case thrift.STRUCT:
		err = s.skipFields(depth)
	default: // Parquet has no maps
		err = fmt.Errorf("invalid Thrift type %d", t)
	}
	return err
}

func (s *thriftScanner) skipList(depth int) error {
	header, err := s.readBytes(1)
	if err != nil {
		return err
	}
	n := uint64(header[0] >> 4)
	if n == 15 {
		n, err = s.readVarint()
	}
	for ; n > 0 && err == nil; n-- {
		if err = s.skip(thrift.Type(header[0]&15), depth+1); depth <= 3 {
			s.entries++
		}
	}
	return err
}

func (s *thriftScanner) skipFields(depth int) error {
	for {
		header, err := s.readBytes(1)
		if err != nil || header[0] == 0 {
			return err
		}
		if header[0]>>4 == 0 { // the field ID follows
			_, err = s.readVarint()
		}
		if t := thrift.Type(header[0] & 15); err == nil && t != thrift.TRUE && t != thrift.FALSE { // a boolean field's value is encoded in its type
			err = s.skip(t, depth+1)
		}
		if err != nil {
			return err
		}
	}
}

func (s *thriftScanner) readBytes(n uint64) (data []byte, err error) {
	if n > uint64(len(s.rest)) {
		return nil, io.ErrUnexpectedEOF
	}
	data, s.rest = s.rest[:n], s.rest[n:]
	return data, nil
}

func (s *thriftScanner) readVarint() (uint64, error) {
	v, n := binary.Uvarint(s.rest)
	switch {
	case n == 0:
		return 0, io.ErrUnexpectedEOF
	case n < 0:
		return 0, errors.New("invalid varint")
	}
	s.rest = s.rest[n:]
	return v, nil
}
