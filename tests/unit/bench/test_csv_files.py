"""The CSV files hold numbers, without the marks and units of the printed tables."""

from bench.report.csv_files import write_csv
from bench.report.tables import Table


def test_cells_become_numbers_and_text_stays(tmp_path):
    rows = (
        ("0 ms", "†6,092", "-", "1.3\N{MULTIPLICATION SIGN}", "0, 1, 2"),
        ("1,000 ms", "21.3", "100,000", "failed", "put-100"),
    )
    write_csv(Table("t", "", ("added", "etcd", "limit", "ratio", "text"), rows), tmp_path / "t.csv")
    assert (tmp_path / "t.csv").read_text().splitlines() == [
        "added (ms),etcd,etcd limited by CPU,limit,ratio,text",
        '0,6092,1,,1.3,"0, 1, 2"',
        "1000,21.3,0,100000,failed,put-100",
    ]
