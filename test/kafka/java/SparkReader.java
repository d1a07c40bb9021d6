// Runs Spark locally, and writes one line of JSON for each result to the file `results`.
// `sql STATEMENT...` gives the rows or the error of each statement.
// `stream NAME=VALUE...` reads Kafka's source with these options, and gives the values of each batch.

import java.io.PrintStream;
import java.util.*;
import java.util.stream.Collectors;
import org.apache.spark.api.java.function.VoidFunction2;
import org.apache.spark.sql.*;

public class SparkReader {
  static PrintStream results;

  public static void main(String[] args) throws Exception {
    results = new PrintStream("results");
    var spark = SparkSession.builder()
        .master("local[2]")
        .config("spark.log.level", "WARN")
        .config("spark.ui.enabled", false)
        .config("spark.driver.host", "127.0.0.1")
        .config("spark.sql.shuffle.partitions", 2)
        .getOrCreate();
    var words = Arrays.asList(args).subList(1, args.length);
    if (args[0].equals("stream")) stream(spark, words);
    else for (var statement : words) run(spark, statement);
    spark.stop();
  }

  static void run(SparkSession spark, String statement) {
    try {
      print(spark.sql(statement));
    } catch (Exception error) {
      results.println("\"" + error.toString().replaceAll("[^\\w.:]+", " ") + "\"");
    }
  }

  static void stream(SparkSession spark, List<String> words) throws Exception {
    var options = words.stream().map(word -> word.split("=", 2))
        .collect(Collectors.toMap(pair -> pair[0], pair -> pair[1]));
    spark.readStream().format("kafka").options(options).load()
        .selectExpr("cast(value as string)")
        .writeStream()
        .foreachBatch((VoidFunction2<Dataset<Row>, Long>) (rows, batch) -> print(rows))
        .start()
        .awaitTermination();
  }

  static void print(Dataset<Row> rows) {
    results.println(rows.toJSON().collectAsList());
  }
}
