package zetcd

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"math/big"
	"os"
	"reflect"
	"strconv"
	"testing"
)

// vector is a test vector from protocol/vectors, consisting of a frame and its expected contents.
type vector struct {
	Name, Frame string
	Header      struct {
		Type       byte
		RequestID  string `json:"request_id"`
		DeadlineMS uint32 `json:"deadline_ms"`
	}
	Message   string
	Body      json.RawMessage
	Canonical bool
	Refused   string

	CanonicalBody string `json:"canonical_body"`
}

func readVectors(t testing.TB, name, list string) []vector {
	t.Helper()
	text, err := os.ReadFile("../../protocol/vectors/" + name)
	if os.IsNotExist(err) {
		t.Skip("the vectors are in zetcd's repository, and this is a copy of the module alone")
	}
	var file map[string]json.RawMessage
	if err := json.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	var found []vector
	if err := json.Unmarshal(file[list], &found); err != nil || len(found) == 0 {
		t.Fatal("no vectors: ", err)
	}
	return found
}

func (v *vector) bytes(t testing.TB) []byte {
	t.Helper()
	frame, err := hex.DecodeString(v.Frame)
	if err != nil {
		t.Fatal(err)
	}
	return frame
}

func TestFramesMeanWhatTheVectorsSay(t *testing.T) {
	for _, v := range readVectors(t, "codec.json", "vectors") {
		t.Run(v.Name, func(t *testing.T) {
			frame := v.bytes(t)
			header, body, err := parseFrame(frame)
			if err != nil {
				t.Fatal(err)
			}
			id, _ := strconv.ParseUint(v.Header.RequestID, 10, 64)
			if header != (frameHeader{v.Header.Type, id, v.Header.DeadlineMS}) {
				t.Fatalf("the header is %+v", header)
			}
			encoded := header.appendTo(nil)
			if v.Message != "" {
				found := checkBody(t, v.Body, body)
				encoded = appendMessage(encoded, found)
				if again := hex.EncodeToString(encoded[headerBytes:]); !v.Canonical && again != v.CanonicalBody {
					t.Errorf("the body, encoded again: %s", again)
				}
			}
			if v.Canonical && !bytes.Equal(encoded, frame) {
				t.Errorf("encoded again: %x", encoded)
			}
		})
	}
}

func TestUnreadableFramesAreRefused(t *testing.T) {
	for _, v := range readVectors(t, "codec.json", "unreadable") {
		_, body, err := parseFrame(v.bytes(t))
		if err != nil {
			continue
		}
		for tag := range int64(128) {
			if found := newMessage(tag); found != nil && decode(body, found) == nil {
				t.Errorf("%s was read as %+v", v.Name, found)
			}
		}
	}
}

// checkBody decodes a body and compares the result with the vector's expected JSON value.
func checkBody(t *testing.T, meaning json.RawMessage, body []byte) Message {
	t.Helper()
	decoder := json.NewDecoder(bytes.NewReader(meaning))
	decoder.UseNumber()
	var fields []any
	if err := decoder.Decode(&fields); err != nil {
		t.Fatal(err)
	}
	tag, _ := fields[0].(json.Number).Int64()
	found, expected := newMessage(tag), newMessage(tag)
	if found == nil {
		t.Fatalf("no message has the tag %d", tag)
	}
	if err := decode(body, found); err != nil {
		t.Fatal(err)
	}
	var c coder
	writeJSON(&c, fields)
	if err := decode(c.buf, expected); err != nil {
		t.Fatal("the vector's own meaning: ", err)
	}
	if !reflect.DeepEqual(found, expected) {
		t.Errorf("found %+v, expected %+v", found, expected)
	}
	return found
}

// writeJSON encodes a JSON value from a test vector as MessagePack.
func writeJSON(c *coder, value any) {
	switch value := value.(type) {
	case nil:
		c.buf = append(c.buf, 0xc0)
	case bool:
		c.bool(&value)
	case string:
		c.text(&value)
	case json.Number:
		writeNumber(c, value.String())
	case []any:
		c.writeLength(len(value))
		for _, each := range value {
			writeJSON(c, each)
		}
	case map[string]any:
		if number, ok := value["int"]; ok {
			writeNumber(c, number.(string))
			return
		}
		decoded, _ := hex.DecodeString(value["hex"].(string))
		c.bytes(&decoded)
	}
}

func writeNumber(c *coder, text string) {
	number, _ := new(big.Int).SetString(text, 10)
	if number.IsInt64() {
		c.writeInt(number.Int64())
	} else {
		large := number.Uint64()
		c.uint(&large)
	}
}

func TestWhatCannotBeReadIsAnError(t *testing.T) {
	deep := append(bytes.Repeat([]byte{0x92, 4, 0x91}, 200), 0xc0)
	for name, body := range map[string][]byte{
		"nothing":                       {},
		"a claim of 4 GiB":              {0x92, 65, 0xdd, 0xff, 0xff, 0xff, 0xff},
		"bytes behind the body":         {0x92, 65, 0x92, 1, 1, 0},
		"another tag":                   {0x92, 64, 0x92, 1, 1},
		"a required field is missing":   {0x91, 65},
		"a revision beyond 64 bits":     {0x92, 65, 0x92, 0xcf, 0xff, 0, 0, 0, 0, 0, 0, 0, 1},
		"text where a number should be": {0x92, 65, 0x92, 0xa1, 'x', 1},
		"nested without end":            deep,
	} {
		if err := decode(body, &PutResponse{}); err == nil {
			t.Errorf("%s was read", name)
		}
	}
	if err := decode(deep, &TxnRequest{}); err == nil {
		t.Error("a transaction without end was read")
	}
}

// FuzzDecode searches for bodies that crash the client or that do not survive an encode and decode round trip.
func FuzzDecode(f *testing.F) {
	for _, file := range []string{"codec.json", "server.json"} {
		for _, v := range readVectors(f, file, "vectors") {
			if frame := v.bytes(f); len(frame) > headerBytes && len(frame) < 1000 {
				f.Add(frame[headerBytes:])
			}
		}
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		for tag := range int64(128) {
			found := newMessage(tag)
			if found == nil || decode(body, found) != nil {
				continue
			}
			again := newMessage(tag)
			if err := decode(appendMessage(nil, found), again); err != nil {
				t.Fatalf("%+v cannot be read again: %v", found, err)
			}
			if !reflect.DeepEqual(found, again) {
				t.Fatalf("%+v became %+v", found, again)
			}
		}
	})
}
