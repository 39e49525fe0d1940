package zetcd.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.time.Duration;
import org.junit.jupiter.api.Test;

/** Tests that an argument is either honoured or refused. */
class ArgumentsTest {
    @Test
    void aTtlIsNeverShortened() {
        assertEquals(2, Lease.seconds(Duration.ofMillis(1900)));
        assertEquals(2, Lease.seconds(Duration.ofSeconds(2)));
        assertThrows(IllegalArgumentException.class, () -> Lease.seconds(Duration.ofMillis(60)));
    }

    @Test
    void anOperandMustSuitItsField() {
        assertThrows(IllegalArgumentException.class, () -> Condition.version("a").is("1"));
        assertThrows(IllegalArgumentException.class, () -> Condition.value("a").is(1));
    }

    @Test
    void aPasswordNeedsAUser() {
        assertThrows(IllegalArgumentException.class, () -> new ClientOptions("db1").withUser("", "secret"));
    }
}
