/**
 * The native protocol's messages and their wire encoding.
 *
 * <p>Most types in this package are generated from {@code protocol/schema.json}. All message types are immutable.
 */
package zetcd.messages;
