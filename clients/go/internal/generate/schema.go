package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
)

// schema holds the contents of protocol/schema.json. The format is documented in protocol/README.md.
type schema struct {
	Protocol struct {
		Magic, Major int
		HeaderBytes  int                           `json:"header_bytes"`
		WatchCredit  struct{ Messages, Bytes int } `json:"watch_credit"`
	}
	Frames []struct {
		Type int
		Name string
	}
	Requests []struct{ Request, Response, Repeat string }
	Errors   []struct {
		Number, Code, Retry int
		Name, Text          string
	}
	Enums map[string]struct {
		About  string
		Values map[string]int
	}
	Messages map[string]message
}

type message struct {
	Tag    int
	About  string
	Fields []field
}

type field struct {
	Name, About string
	Type        kind
	Default     json.RawMessage
}

// kind describes a field's type, which is either a named type or a container for other kinds.
type kind struct {
	name  string // of a simple type, a message or an enumeration
	shape string // "", message, enum, array, nullable, one_of
	inner []kind
}

func (k *kind) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		return json.Unmarshal(text, &k.name)
	}
	var shapes map[string]json.RawMessage
	if err := json.Unmarshal(text, &shapes); err != nil {
		return err
	}
	for shape, inner := range shapes {
		k.shape = shape
		switch shape {
		case "message", "enum":
			return json.Unmarshal(inner, &k.name)
		case "one_of":
			return json.Unmarshal(inner, &k.inner)
		default:
			k.inner = make([]kind, 1)
			return json.Unmarshal(inner, &k.inner[0])
		}
	}
	return fmt.Errorf("a type without a name: %s", text)
}

// visible returns the messages in the client's public API: requests, responses and the messages nested in them.
func (s *schema) visible() map[string]bool {
	seen := map[string]bool{}
	var see func(k kind)
	see = func(k kind) {
		if k.shape == "message" && !seen[k.name] {
			seen[k.name] = true
			for _, each := range s.Messages[k.name].Fields {
				see(each.Type)
			}
		}
		for _, each := range k.inner {
			see(each)
		}
	}
	see(kind{name: "WatchResponse", shape: "message"})
	for _, each := range s.Requests {
		see(kind{name: each.Request, shape: "message"})
		see(kind{name: each.Response, shape: "message"})
	}
	return seen
}

// initialisms maps abbreviations to their conventional Go capitalization.
var initialisms = map[string]string{
	"id": "ID", "kv": "KV", "kvs": "KVs", "ttl": "TTL", "urls": "URLs", "db": "DB", "ms": "MS",
}

// goName converts a snake_case or UPPER_CASE name to a Go identifier.
func goName(name string) string {
	var found strings.Builder
	for word := range strings.SplitSeq(strings.ToLower(name), "_") {
		if known, ok := initialisms[word]; ok {
			found.WriteString(known)
		} else {
			found.WriteString(strings.ToUpper(word[:1]) + word[1:])
		}
	}
	return found.String()
}

func lowerFirst(name string) string {
	return string(unicode.ToLower(rune(name[0]))) + name[1:]
}

// comment formats text as a doc comment for the named declaration.
func comment(name, text string) string {
	text = strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n// ")
	if name == "" {
		return "// " + text + "\n"
	}
	return fmt.Sprintf("// %s: %s\n", name, lowerFirst(text))
}

func sorted[T any](m map[string]T) []string { return slices.Sorted(maps.Keys(m)) }
