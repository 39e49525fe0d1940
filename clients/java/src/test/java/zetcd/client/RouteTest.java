package zetcd.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;

import java.util.List;
import java.util.Random;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import zetcd.messages.Member;

/** Tests the rules for following the membership that the dialogues cannot reach on loopback, or in a few seconds. */
class RouteTest {
    private static Route route(String... own) {
        Route route = new Route(new ClientOptions(own).withFollow(true), new Random(1));
        route.welcomed(1, 0);
        return route;
    }

    /** Spaces separate the members, and commas the addresses of one member. */
    private static List<Member> members(String text) {
        return Stream.of(text.split(" "))
                .map(each -> Stream.of(each.split(",")).map("tcp://"::concat).toList())
                .map(new Member(1)::withNativeUrls)
                .toList();
    }

    private static String shown(List<String> urls) {
        return String.join(" ", urls).replace("tcp://", "");
    }

    /** Lets the next connections fail, and returns where they went. */
    private static String attempts(Route route, int count) {
        return shown(Stream.generate(() -> {
            route.failed(true);
            route.next(0);
            return route.endpoint();
        }).limit(count).toList());
    }

    @Test
    void loopbackUrlsAreLearnedOnlyOverLoopbackAndOthersOnlyIfProtected() {
        String local = "127.0.0.2:1 LocalHost:1 [::1]:1 [::ffff:127.0.0.1]:1";
        List<Member> members = members(local + " b:1");
        assertEquals("b:1", shown(Advertised.usable(members, "tcp://a:1", false)));
        assertEquals(local, shown(Advertised.usable(members, "tcp://localhost:9", false)));
        assertEquals(local + " b:1", shown(Advertised.usable(members, "tcp://[::1]:9", true)));
    }

    @Test
    void firstUrlsComeFirstAndTheListIsBounded() {
        List<Member> members = members("b:1,b:2,b:3 c:1,b:1 *:1,d:2 [::]:1 0.0.0.0:1 e e:0");
        assertEquals("b:1 c:1 b:2 d:2 b:3", shown(Advertised.usable(members, "tcp://a:1", false)));
        String many = IntStream.range(1, 100).mapToObj(port -> "b:" + port).collect(Collectors.joining(","));
        List<String> listed = Advertised.usable(members(many + " c:1"), "tcp://a:1", false);
        assertEquals(Advertised.URLS_MAX, listed.size());
        assertEquals("tcp://c:1", listed.get(1));
    }

    @Test
    void anOwnUrlIsRetiredOnlyWhileItIsMissingAfterHavingBeenListed() {
        Route route = route("a:1", "b:1", "tunnel:1");
        route.learn(members("a:1 b:1"), 0);
        route.learn(members("c:1"), 0);
        assertEquals("tunnel:1 a:1 c:1 tunnel:1 a:1 b:1 tunnel:1", attempts(route, 7));
        route.learn(members("a:1 b:1"), 0);
        assertEquals("a:1 b:1 tunnel:1", attempts(route, 3));
    }

    @Test
    void listedUrlsArePreferredUntilAnUnlistedOwnOneGivesTheList() {
        Route route = route("a:1", "tunnel:1");
        String[][] steps = {{"b:1", "a:1 b:1"}, {"a:1", "b:1 a:1"}, {"tunnel:1", "a:1 tunnel:1"}};
        for (String[] step : steps) {
            route.choose("tcp://" + step[0]);
            route.learn(members("a:1 b:1"), 0);
            assertEquals(step[1], attempts(route, 2));
        }
        route.choose("tcp://b:1");
        route.learn(members("*:1"), 0);
        assertEquals("a:1 tunnel:1", attempts(route, 2));
    }

    @Test
    void theMemberThatGaveTheListIsAskedAgainAfterAMinute() {
        Route route = route("a:1", "b:1");
        assertEquals(Route.FIRST_LIST_DELAY, route.welcomed(1, 5));
        route.learn(List.of(), 7);
        assertEquals(7 + Route.LIST_INTERVAL, route.welcomed(1, 9));
        route.failed(true);
        assertEquals(Route.FIRST_LIST_DELAY, route.welcomed(1, 9));
    }

    @Test
    void refusalsAreFinalOnlyAfterTheSpareHasFailed() {
        Route route = route("a:1");
        route.learn(members("b:1 c:1"), 0);
        route.failed(true);
        ZetcdException refusal = new NotConnectedException("not you");
        route.refused(refusal);
        assertNull(route.finalRefusal());
        route.failed(true);
        assertSame(refusal, route.finalRefusal());
    }
}
