/**
 * The zetcd client. The main entry point is {@link zetcd.client.ZetcdClient}.
 *
 * <p>Internally, {@code Session} implements the protocol without using sockets or a clock. {@code Loop} is the
 * thread that feeds it frames, calls and the current time, and {@code Transport} manages the socket. {@code Calls}
 * and {@code Watches} track the session's outstanding work, {@code Route} selects the member to connect to, and
 * {@code Login} stores the user's credentials.
 */
package zetcd.client;
